//! A passkey that an earlier program has stored.

use aws_lc_rs::signature::Ed25519KeyPair;

use super::*;
use crate::access::passkeys::Device;

#[tokio::test]
async fn a_passkey_logs_in() -> Result<()> {
    for source in SOURCES {
        let stored = Unpacked::new(4, "passkeys")?.start(source).await?;
        let seed = HEXLOWER.decode(stored.fact("/passkey/seed").as_bytes())?;
        let device = Device {
            id: HEXLOWER.decode(stored.fact("/passkey/id").as_bytes())?,
            key: Ed25519KeyPair::from_seed_unchecked(&seed).unwrap(),
            user_handle: stored.fact("/passkey/user_handle").into(),
        };

        assert_eq!(device.log_in(&stored).await?, 200);
        stored.stop().await?;
    }
    Ok(())
}
