//! Lists the objects below `bucket.url`, with `ListObjectsV2`.

use bytes::Bytes;
use hyper::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use store::blob::BucketError;

use super::{S3Client, now, successful, unavailable};

/// The characters that must be percent-encoded in a query for its signature.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The largest response with a page of the list, in bytes. It is enough for 1,000 entries with the longest keys.
const MAX_PAGE_BYTES: usize = 4 << 20;

/// The path of `bucket.url`, divided into that of the bucket and the prefix of the keys.
#[derive(Clone)]
pub(crate) struct Location {
    bucket_path: String,
    prefix: String,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Page {
    /// Names without the prefix, and sizes.
    pub(crate) objects: Vec<(String, u64)>,
    /// The token for the next page.
    pub(crate) next: Option<String>,
}

impl S3Client {
    /// Finds out whether the bucket is named in the URL's host or in its path, which the URL does not tell. The right
    /// interpretation lists `known`, an object that is known to exist.
    pub(crate) async fn locate(&self, known: &str) -> Result<Location, BucketError> {
        let path = self.url.path.trim_start_matches('/');
        let mut readings = Vec::new();
        if let Some((bucket, prefix)) = path.split_once('/') {
            readings.push((format!("/{bucket}"), prefix.to_owned()));
        }
        readings.push(("/".to_owned(), path.to_owned()));

        let mut reasons = Vec::new();
        for (bucket_path, prefix) in readings {
            let location = Location { bucket_path, prefix };
            match self.list(&location, known, None).await {
                Ok(page) if page.objects.iter().any(|(name, _)| name == known) => return Ok(location),
                Ok(_) => reasons.push(format!("the list lacks \"{known}\"")),
                Err(BucketError::Unavailable(reason)) => reasons.push(reason),
                Err(error) => return Err(error),
            }
        }
        reasons.dedup();
        Err(unavailable(format!(
            "cannot list it (s3:ListBucket): {}",
            reasons.join("; ")
        )))
    }

    /// A page of the objects whose names have this beginning.
    pub(crate) async fn list(
        &self,
        location: &Location,
        beginning: &str,
        token: Option<&str>,
    ) -> Result<Page, BucketError> {
        // The signature needs the parameters in alphabetical order.
        let prefix = format!("{}{beginning}", location.prefix);
        let mut query = format!("list-type=2&prefix={}", utf8_percent_encode(&prefix, RESERVED));
        if let Some(token) = token {
            query = format!(
                "continuation-token={}&{query}",
                utf8_percent_encode(token, RESERVED)
            );
        }

        let target = format!("{}?{query}", location.bucket_path);
        let request = self.request_to(Method::GET, target, Bytes::new(), now()).await?;
        let body = successful(self.send(request, MAX_PAGE_BYTES).await?)?;

        let page = parse(&String::from_utf8_lossy(&body), &location.prefix);
        let page = page.ok_or_else(|| unavailable("the answer is no complete list of objects"))?;
        if token.is_some() && page.next.as_deref() == token {
            return Err(unavailable("the list of objects does not advance"));
        }
        Ok(page)
    }
}

fn parse(xml: &str, prefix: &str) -> Option<Page> {
    let mut page = Page::default();
    let mut name = None;
    let mut size = 0;
    let mut is_truncated = false;
    xml_text::read(xml, |path, text| {
        match path.strip_prefix("/ListBucketResult")? {
            "/Contents/Key" => name = text.strip_prefix(prefix).map(str::to_owned),
            "/Contents/Size" => size = text.parse().ok()?,
            "/Contents" => page.objects.extend(name.take().map(|name| (name, size))),
            "/IsTruncated" => is_truncated = text == "true",
            "/NextContinuationToken" if !text.is_empty() => page.next = Some(text.to_owned()),
            _ => {}
        }
        Some(())
    })?;

    page.next = if is_truncated { Some(page.next?) } else { None };
    Some(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_list_is_not_taken_for_the_whole() {
        for xml in [
            "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
            "<ListBucketResult><Contents><Key>a</Key>",
            "<ListAllMyBucketsResult></ListAllMyBucketsResult>",
        ] {
            assert_eq!(parse(xml, ""), None, "{xml}");
        }
    }
}
