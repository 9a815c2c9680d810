//! The sync key. It says what the client has of a folder, so the server stores nothing for it: after a lost answer the old key
//! gives the same changes again, and keys outlast restarts, upgrades and a change of the node.

use base64ct::{Base64UrlUnpadded, Encoding as _};

use crate::options::SyncOptions;

/// The length of the MAC, in bytes. With it a key has 58 characters; the limit is 64. MS-ASCMD §2.2.3.181.4
const MAC: usize = 8;
/// The width in bytes of each number in a sync key.
const WIDTHS: [usize; 8] = [1, 5, 4, 4, 4, 2, 2, 4];

/// What a client has of a folder. Dates are days since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncState {
    /// A counter that makes each sync key differ from the previous one.
    pub serial: u8,
    /// The client has the changes and removals before this MODSEQ, and those with exactly this MODSEQ up to the UID `after`.
    pub modseq: u64,
    /// The last UID that was sent at `modseq`. It is needed because one command can change more items than fit into an answer.
    pub after: u32,
    /// Items from this UID on are new to the client.
    pub uid_next: u32,
    /// The UID that a change of the date filter has reached. From this UID on, the client has the items since the day `since`; below
    /// it, those since `previous`. It goes down to 0 in the initial sync, and again when the filter has moved.
    pub position: u32,
    /// The start of the date filter.
    pub since: u16,
    /// The previous start of the date filter.
    pub previous: u16,
    /// The highest UID that the client has added itself.
    pub added: u32,
    /// The options that the client has sent last.
    pub options: SyncOptions,
}

impl SyncState {
    /// The start of a filter that no item passes.
    pub const NOTHING: u16 = u16::MAX;

    /// The sync state of a client that has no items yet. `modseq` is the folder's highest MODSEQ, and `uid_next` the UID of its next
    /// item.
    pub fn first(modseq: u64, uid_next: u32) -> Self {
        Self {
            modseq,
            after: u32::MAX,
            uid_next,
            since: Self::NOTHING,
            previous: Self::NOTHING,
            ..Self::default()
        }
    }

    /// The start day of the date filter that was applied to the item with this UID.
    pub const fn start_for(&self, uid: u32) -> u16 {
        if uid >= self.position {
            self.since
        } else {
            self.previous
        }
    }

    /// Encodes and authenticates the state as a sync key. `secret` must differ for each account and folder.
    pub fn seal(&self, secret: &[u8; 32]) -> String {
        let numbers: [u64; WIDTHS.len()] = [
            self.serial.into(),
            self.modseq,
            self.after.into(),
            self.uid_next.into(),
            self.position.into(),
            self.since.into(),
            self.previous.into(),
            self.added.into(),
        ];
        let mut octets = self.options.pack().to_vec();
        for (number, width) in numbers.into_iter().zip(WIDTHS) {
            octets.extend(number.to_le_bytes().into_iter().take(width));
        }
        octets.extend(blake3::keyed_hash(secret, &octets).as_bytes().iter().take(MAC));
        Base64UrlUnpadded::encode_string(&octets)
    }

    /// Decodes a sync key into the client's sync state. `None` if the key is malformed, or its MAC was not made with `secret`.
    pub fn open(key: &str, secret: &[u8; 32]) -> Option<Self> {
        let mut buffer = [0; 48];
        let (signed, mac) = Base64UrlUnpadded::decode(key, &mut buffer)
            .ok()?
            .split_last_chunk::<MAC>()?;
        // The MAC is compared as one integer, which takes constant time.
        let expected = u64::from_le_bytes(*blake3::keyed_hash(secret, signed).as_bytes().first_chunk()?);
        let (options, mut rest) = signed
            .split_first_chunk()
            .filter(|_| u64::from_le_bytes(*mac) == expected)?;
        let [serial, modseq, after, uid_next, position, since, previous, added] = WIDTHS.map(|width| {
            let octets = rest.split_off(..width).unwrap_or_default().iter();
            octets.rfold(0, |number, octet| (number << 8) | u64::from(*octet))
        });
        Some(Self {
            serial: serial as u8,
            modseq,
            after: after as u32,
            uid_next: uid_next as u32,
            position: position as u32,
            since: since as u16,
            previous: previous as u16,
            added: added as u32,
            options: SyncOptions::unpack(*options),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unchanged_key_is_opened() {
        let state = SyncState {
            serial: 3,
            position: 70_000,
            since: 20_000,
            added: 9,
            ..SyncState::first(1 << 33, 1 << 31)
        };
        let key = state.seal(&[1; 32]);
        // Phones keep their keys when the server is upgraded.
        assert_eq!(key, "AAAA________AwAAAAAC_____wAAAIBwEQEAIE7__wkAAAB7FZ01gHBy-Q");
        assert_eq!(SyncState::open(&key, &[1; 32]), Some(state));
        assert_eq!(SyncState::open(&key, &[2; 32]), None);
        for index in 0..key.len() {
            let mut changed = key.clone();
            changed.replace_range(index..=index, if &key[index..=index] == "A" { "B" } else { "A" });
            assert_eq!(SyncState::open(&changed, &[1; 32]), None);
            assert_eq!(SyncState::open(&key[..index], &[1; 32]), None);
        }
    }
}
