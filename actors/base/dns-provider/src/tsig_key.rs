//! Reads a TSIG key (RFC 8945) as the tools of name servers write it.

use hickory_resolver::proto::rr::{Name, TSigner, rdata::tsig::TsigAlgorithm};
use operation_schema::Problem;

/// Seconds by which the clocks may differ. RFC 8945 §10
const FUDGE: u16 = 300;

/// Parses a TSIG key. Errors never quote the text, because it contains the secret.
pub(crate) fn parse(text: &str) -> Result<TSigner, Problem> {
    let text = &config::text::replace_bare_cr(text);
    let Some([algorithm, name, secret]) = statement(text).or_else(|| one_word(text)) else {
        return Err(Problem::failed(
            "the secret must be the output of tsig-keygen or keymgr -t, or ALGORITHM:NAME:BASE64",
        ));
    };

    let algorithm = match algorithm.to_ascii_lowercase().as_str() {
        "hmac-sha256" => TsigAlgorithm::HmacSha256,
        "hmac-sha384" => TsigAlgorithm::HmacSha384,
        "hmac-sha512" => TsigAlgorithm::HmacSha512,
        _ => {
            return Err(Problem::failed(
                "the key must be for hmac-sha256, hmac-sha384 or hmac-sha512",
            ));
        }
    };
    let name = Name::from_ascii(name.to_ascii_lowercase())
        .map_err(|_| Problem::failed("the name of the key is invalid"))?;
    let secret = data_encoding::BASE64
        .decode(secret.as_bytes())
        .map_err(|_| Problem::failed("the key is not in base64"))?;
    Ok(TSigner::new(secret, algorithm, name, FUDGE)?)
}

/// Reads algorithm, name and secret from a key statement in the configuration of BIND or Knot.
fn statement(text: &str) -> Option<[&str; 3]> {
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with('#') && !line.starts_with("//"));
    let words = Vec::from_iter(
        lines
            .flat_map(|line| line.split([' ', '\t', '"', ';', ':', '{', '}']))
            .filter(|word| !word.is_empty()),
    );

    let name = after(&words, "id").or(after(&words, "key"))?;
    Some([after(&words, "algorithm")?, name, after(&words, "secret")?])
}

fn after<'w>(words: &[&'w str], keyword: &str) -> Option<&'w str> {
    words.iter().copied().skip_while(|word| *word != keyword).nth(1)
}

/// Reads `algorithm:name:secret`, the format of `nsupdate -y`.
fn one_word(text: &str) -> Option<[&str; 3]> {
    Vec::from_iter(text.trim().split(':')).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_gives_the_same_key() {
        for text in [
            "// the key for mail\r\nkey \"Mail\" {\r\n\talgorithm HMAC-SHA512;\r\n\tsecret \"//8=\";\r\n};",
            "# hmac-sha512:mail://8=\nkey:\n  - id: mail\n    algorithm: hmac-sha512\n    secret: //8=",
            "hmac-sha512:mail.://8= ",
        ] {
            let key = parse(text).unwrap();
            assert_eq!(key.signer_name().to_ascii(), "mail.");
            assert_eq!(key.key(), [255, 255]);
            assert_eq!(*key.algorithm(), TsigAlgorithm::HmacSha512);
        }
    }

    #[test]
    fn an_error_names_the_cause_and_not_the_key() {
        for (text, cause) in [
            ("c2VjcmV0", "tsig-keygen"),
            ("hmac-md5:mail:c2VjcmV0", "hmac-sha256"),
            ("hmac-sha256:mail:c2VjcmV0!", "base64"),
        ] {
            let error = parse(text).err().unwrap().message;
            assert!(error.contains(cause) && !error.contains("c2Vj"), "{error}");
        }
    }
}
