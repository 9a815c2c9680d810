//! Keys of masked addresses ("masks"): generated addresses that a user gives away in place of the real address. The id of a mask
//! is a hash of its address.

use super::{Table, tables};
use crate::record::masks::{Mask, MaskOwner, MaskedMessage, MasksMade};

tables! {
    /// Masked addresses, by the id of the account, a slash, and the id of the mask.
    MASKS: Table<String, Mask> = (Summary, b'L');
    /// The account that owns each masked address ("mask"), by the id of the mask. These records outlive masks and accounts, so
    /// that no address is given out twice.
    MASK_OWNERS: Table<String, MaskOwner> = (Summary, b'l');
    /// How many masked addresses each account has created, by the id of the account.
    MASKS_MADE: Table<String, MasksMade> = (Summary, b'O');
    /// Messages that came to a masked address, by the id of the account, a slash, and a hash of the Message-ID.
    MASKED_MESSAGES: Table<String, MaskedMessage> = (Summary, b'p');
}
