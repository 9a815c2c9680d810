//! DEFLATE in both directions of a connection, above TLS (RFC 4978).
//!
//! The compression state belongs to the I/O task, because it must survive a crash of the session. Input is inflated only as the
//! session needs it, so the limits of the protocol also bound a decompression bomb.

use std::{io, time::Duration};

use bytes::{Buf, Bytes};
use miniz_oxide::{
    DataFormat, MZError, MZFlush, MZStatus,
    deflate::core::{
        CompressorOxide, TDEFLFlush, TDEFLStatus, compress_to_output, create_comp_flags_from_zip_params,
    },
    inflate::stream::{InflateState, inflate},
};
use tokio::time::timeout;

use crate::stream::{READ_BUFFER, Stream};

/// The DEFLATE compression level. Higher levels take several times as long, and save only a few per cent more.
const LEVEL: i32 = 2;
/// A window of 32 KiB; negative for a stream without the header of zlib.
const WINDOW_BITS: i32 = -15;
/// The deflater has 300 KiB. It is freed when the connection has been idle for this time.
const DEFLATER_IDLE: Duration = Duration::from_secs(3);

pub(crate) struct Compression {
    inflater: Box<InflateState>,
    /// Input that was not inflated yet.
    compressed: Bytes,
    /// All output ends with a flush, so that a new deflater can continue the stream.
    deflater: Option<Box<CompressorOxide>>,
}

impl Compression {
    /// `compressed` is input that has already been read from the socket, and is inflated first.
    pub(crate) fn new(compressed: Bytes) -> Self {
        Self {
            inflater: InflateState::new_boxed(DataFormat::Raw),
            compressed,
            deflater: None,
        }
    }

    /// Like [`Stream::read`], but inflates the input. One call returns at most one read buffer, however well the input is
    /// compressed. Can be cancelled.
    pub(crate) async fn read(&mut self, stream: &mut Stream, unread: &Bytes) -> io::Result<Option<Bytes>> {
        loop {
            let (status, joined) = READ_BUFFER.with_borrow_mut(|buffer| {
                let result = inflate(&mut self.inflater, &self.compressed, buffer, MZFlush::None);
                self.compressed.advance(result.bytes_consumed);
                let inflated = buffer.get(..result.bytes_written).filter(|it| !it.is_empty());
                (result.status, inflated.map(|it| [unread, it].concat()))
            });
            match (status, joined) {
                (Ok(_) | Err(MZError::Buf), Some(joined)) => return Ok(Some(joined.into())),
                (Ok(MZStatus::StreamEnd), None) => return Ok(None),
                (Ok(_) | Err(MZError::Buf), None) if self.compressed.is_empty() => {}
                _ => return Err(io::Error::other("the input is not a DEFLATE stream")),
            }
            // An empty `Bytes` slice would keep its whole buffer allocated.
            self.compressed = Bytes::new();
            let read = match self.deflater {
                Some(_) => timeout(DEFLATER_IDLE, stream.read(&self.compressed)).await,
                None => Ok(stream.read(&self.compressed).await),
            };
            match read {
                Ok(Ok(Some(compressed))) => self.compressed = compressed,
                Ok(ended) => return ended,
                Err(_) => self.deflater = None,
            }
        }
    }

    /// The compressed form of the output, which the client can inflate to its end.
    pub(crate) fn deflate(&mut self, output: &[u8]) -> io::Result<Vec<u8>> {
        let flags = create_comp_flags_from_zip_params(LEVEL, WINDOW_BITS, 0);
        let deflater = self
            .deflater
            .get_or_insert_with(|| Box::new(CompressorOxide::new(flags)));
        let mut compressed = Vec::new();
        let result = compress_to_output(deflater, output, TDEFLFlush::Sync, |part| {
            compressed.extend_from_slice(part);
            true
        });
        if result != (TDEFLStatus::Okay, output.len()) {
            return Err(io::Error::other("the output cannot be compressed"));
        }
        Ok(compressed)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    fn deflated(sender: &mut Compression, text: &[u8]) -> Vec<u8> {
        sender.deflate(text).unwrap()
    }

    async fn reads(compressed: Vec<u8>) -> io::Result<Vec<Bytes>> {
        let (mut receiver, mut reads) = (Compression::new(compressed.into()), Vec::new());
        while let Some(read) = receiver.read(&mut Stream::Closed, &Bytes::new()).await? {
            reads.push(read);
        }
        Ok(reads)
    }

    #[tokio::test]
    async fn inflates_a_bomb_in_small_steps_and_refuses_other_formats() {
        let mut text: Vec<u8> = (0..200_000).map(|_| rand::random()).collect();
        text.resize(2 << 20, b'x');
        let steps = reads(deflated(&mut Compression::new(Bytes::new()), &text))
            .await
            .unwrap();
        assert!(steps.iter().all(|step| step.len() <= 64 << 10));
        assert!(steps.concat() == text);
        assert!(reads(vec![0xff; 9]).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn continues_the_stream_after_freeing_an_idle_deflater() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut silent = Stream::Plain(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let mut sender = Compression::new(Bytes::new());
        let mut sent = deflated(&mut sender, b"* 1 EXISTS\r\n");
        assert!(
            timeout(2 * DEFLATER_IDLE, sender.read(&mut silent, &Bytes::new()))
                .await
                .is_err()
        );
        assert!(sender.deflater.is_none());
        sent.extend(deflated(&mut sender, b"* 2 EXISTS\r\n"));
        assert_eq!(
            reads(sent).await.unwrap().concat(),
            b"* 1 EXISTS\r\n* 2 EXISTS\r\n"
        );
    }
}
