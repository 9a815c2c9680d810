//! Writes a ZIP file as a stream: sizes follow the data, and always have 64 bits (APPNOTE.TXT 6.3, §4.3).

use message::Timestamp;
use miniz_oxide::deflate::core::{
    CompressorOxide, TDEFLFlush, compress_to_output, create_comp_flags_from_zip_params,
};
use operation_schema::Problem;

/// The header bytes for version, flags and method: version 4.5 is needed, sizes follow the data and names are UTF-8, and the method is
/// DEFLATE.
const VERSION_FLAGS_METHOD: [u8; 6] = [45, 0, 8, 8, 8, 0];
/// The compression level. It is low, so that the network limits the speed of a download, and not the CPU.
const LEVEL: i32 = 2;
/// The largest central directory, which is kept in memory. It is enough for about a million messages.
const MAX_DIRECTORY_OCTETS: usize = 160 << 20;

/// Appends numbers, in little-endian order.
macro_rules! put {
    ($to:expr, $($number:expr),+) => { $($to.extend($number.to_le_bytes());)+ };
}

pub(crate) struct ZipWriter {
    /// The bytes of the ZIP file that the caller has not taken yet.
    output: Vec<u8>,
    taken: u64,
    /// The modification time of the files: in seconds since 1970, and in the format of MS-DOS.
    time: (u32, u32),
    entry: Option<ZipEntry>,
    directory: Vec<u8>,
    entries: u64,
}

/// The file that is being written.
struct ZipEntry {
    name: String,
    /// The positions of its header and of its data.
    offsets: (u64, u64),
    size: u64,
    checksum: crc32fast::Hasher,
    compressor: Box<CompressorOxide>,
}

impl ZipWriter {
    pub(crate) fn new(now: Timestamp) -> Self {
        let text = now.rfc3339();
        let mut parts = text
            .split(['-', 'T', ':'])
            .map(|part| part.parse::<u32>().unwrap_or(0));
        let [year, month, day, hour, minute] = [(); 5].map(|()| parts.next().unwrap_or(0));
        let dos = year.saturating_sub(1980) << 25 | month << 21 | day << 16 | hour << 11 | minute << 5;
        Self {
            output: Vec::new(),
            taken: 0,
            time: (now.as_secs() as u32, dos),
            entry: None,
            directory: Vec::new(),
            entries: 0,
        }
    }

    /// Adds a whole file.
    pub(crate) fn add(&mut self, name: &str, data: &[u8]) -> Result<(), Problem> {
        self.begin(name).map(|()| self.write(data))
    }

    /// Ends the current file, and begins the next; a directory if its name ends with a slash.
    pub(crate) fn begin(&mut self, name: &str) -> Result<(), Problem> {
        self.end();
        if self.directory.len() > MAX_DIRECTORY_OCTETS || name.len() > u16::MAX.into() {
            return Err(Problem::failed(
                "the files are too many for one ZIP file, or their names too long",
            ));
        }
        let header = self.position();
        self.output
            .extend(b"PK\x03\x04".iter().chain(&VERSION_FLAGS_METHOD));
        put!(
            self.output,
            self.time.1,
            0_u32,
            u32::MAX,
            u32::MAX,
            (name.len() as u16),
            20_u16
        );
        self.output.extend(name.as_bytes());
        put!(self.output, 1_u16, 16_u16, 0_u64, 0_u64);
        // A negative window size means no zlib header.
        let compressor = CompressorOxide::new(create_comp_flags_from_zip_params(LEVEL, -15, 0));
        self.entry = Some(ZipEntry {
            name: name.to_owned(),
            offsets: (header, self.position()),
            size: 0,
            checksum: crc32fast::Hasher::new(),
            compressor: Box::new(compressor),
        });
        Ok(())
    }

    /// Adds data to the current file.
    pub(crate) fn write(&mut self, data: &[u8]) {
        self.compress(data, TDEFLFlush::None);
    }

    /// Takes the bytes of the ZIP file that are ready to be sent.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.taken = self.position();
        std::mem::take(&mut self.output)
    }

    /// Ends the ZIP file with its central directory, and returns the last bytes.
    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.end();
        let (start, size) = (self.position(), self.directory.len() as u64);
        let (mut output, entries) = (self.output, self.entries);
        output.extend(self.directory.iter().chain(b"PK\x06\x06"));
        put!(
            output, 44_u64, 45_u16, 45_u16, 0_u64, entries, entries, size, start
        );
        output.extend(b"PK\x06\x07");
        put!(output, 0_u32, (start + size), 1_u32);
        output.extend(b"PK\x05\x06");
        put!(output, 0_u32, u16::MAX, u16::MAX, u32::MAX, u32::MAX, 0_u16);
        output
    }

    const fn position(&self) -> u64 {
        self.taken + self.output.len() as u64
    }

    fn compress(&mut self, data: &[u8], flush: TDEFLFlush) {
        let Some(entry) = &mut self.entry else { return };
        entry.size += data.len() as u64;
        entry.checksum.update(data);
        // The callback accepts all output, so the compressor consumes all input in one call.
        compress_to_output(&mut entry.compressor, data, flush, |piece| {
            self.output.extend(piece);
            true
        });
    }

    fn end(&mut self) {
        self.compress(&[], TDEFLFlush::Finish);
        let Some(entry) = self.entry.take() else { return };
        let (checksum, packed) = (entry.checksum.finalize(), self.position() - entry.offsets.1);
        self.output.extend(b"PK\x07\x08");
        put!(self.output, checksum, packed, entry.size);
        // Made on Unix, readable only by its owner; the extra fields have the sizes, and the time in UTC.
        let mode: u32 = if entry.name.ends_with('/') {
            0o040_700
        } else {
            0o100_600
        };
        let (directory, mode) = (&mut self.directory, mode << 16);
        directory.extend(b"PK\x01\x02\x2d\x03".iter().chain(&VERSION_FLAGS_METHOD));
        put!(directory, self.time.1, checksum, u32::MAX, u32::MAX);
        put!(
            directory,
            (entry.name.len() as u16),
            37_u16,
            0_u16,
            0_u32,
            mode,
            u32::MAX
        );
        directory.extend(entry.name.as_bytes());
        put!(directory, 1_u16, 24_u16, entry.size, packed, entry.offsets.0);
        put!(directory, 0x5455_u16, 5_u16, 1_u8, self.time.0);
        self.entries += 1;
    }
}

/// Escapes one level of a path, so that every system can unpack it.
pub(crate) fn escaped(name: &str) -> String {
    let escape = |c: char| match c {
        '\\' | '/' | ':' | '"' | '<' | '>' | '|' | '?' | '%' => format!("%{:02X}", u32::from(c)),
        '.' if matches!(name, "." | "..") => "%2E".to_owned(),
        _ => c.to_string(),
    };
    name.chars().map(escape).collect()
}
