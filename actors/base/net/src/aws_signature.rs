//! AWS Signature Version 4, for requests whose path needs no encoding, and whose query is sorted and encoded already.

use aws_lc_rs::{digest, hmac};
use data_encoding::HEXLOWER;
use hyper::{
    Request,
    header::{AUTHORIZATION, InvalidHeaderValue},
};
use message::time::Timestamp;

/// An AWS access key, with the region and service for which it signs requests.
pub struct AwsCredentials<'c> {
    /// The id of the key.
    pub access_key: &'c str,
    /// The secret access key.
    pub secret_key: &'c str,
    /// The AWS region, such as `us-east-1`.
    pub region: &'c str,
    /// The AWS service, such as `s3`.
    pub service: &'c str,
}

impl AwsCredentials<'_> {
    /// Signs a request with all its header fields and its body.
    ///
    /// # Errors
    /// When the id or the region cannot be in a header field.
    pub fn sign(
        &self,
        request: &mut Request<impl AsRef<[u8]>>,
        at: Timestamp,
    ) -> Result<(), InvalidHeaderValue> {
        let digits: String = at
            .rfc3339()
            .chars()
            .filter(char::is_ascii_digit)
            .take(14)
            .collect();
        let (date, time) = digits.split_at_checked(8).unwrap_or_default();
        let (time, body) = (format!("{date}T{time}Z"), sha256(request.body().as_ref()));
        request.headers_mut().insert("x-amz-date", time.parse()?);
        request
            .headers_mut()
            .insert("x-amz-content-sha256", body.parse()?);

        let mut fields: Vec<_> = request
            .headers()
            .iter()
            .map(|(name, value)| (name.as_str(), value))
            .collect();
        fields.sort_unstable();
        let query = request.uri().query().unwrap_or_default();
        let mut canonical = format!("{}\n{}\n{query}\n", request.method(), request.uri().path());
        for (name, value) in &fields {
            canonical += &format!("{name}:{}\n", String::from_utf8_lossy(value.as_bytes()));
        }
        let names = fields.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        canonical += &format!("\n{names}\n{body}");

        let scope = format!("{date}/{}/{}/aws4_request", self.region, self.service);
        let text = format!(
            "AWS4-HMAC-SHA256\n{time}\n{scope}\n{}",
            sha256(canonical.as_bytes())
        );
        let key = scope
            .split('/')
            .fold(format!("AWS4{}", self.secret_key).into_bytes(), |key, part| {
                mac(&key, part)
            });
        let (id, signature) = (self.access_key, HEXLOWER.encode(&mac(&key, &text)));
        let value =
            format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        request.headers_mut().insert(AUTHORIZATION, value.parse()?);
        Ok(())
    }
}

fn sha256(octets: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, octets).as_ref())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
        .as_ref()
        .to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_the_example_of_the_s3_documentation() {
        let credentials = AwsCredentials {
            access_key: "example",
            secret_key: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
            region: "us-east-1",
            service: "s3",
        };
        let request = Request::get("/test.txt").header("range", "bytes=0-9");
        let mut request = request
            .header("host", "examplebucket.s3.amazonaws.com")
            .body("")
            .unwrap();
        let at = Timestamp::parse_rfc3339("2013-05-24T00:00:00Z").unwrap();
        credentials.sign(&mut request, at).unwrap();
        assert_eq!(
            request.headers()[AUTHORIZATION],
            "AWS4-HMAC-SHA256 Credential=example/20130524/us-east-1/s3/aws4_request, \
             SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, \
             Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        );
    }
}
