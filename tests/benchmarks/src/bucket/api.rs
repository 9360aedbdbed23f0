//! The calls of S3 that the registries make, for one bucket in path style. The XML API of Cloud Storage has the same ones. Lists
//! are never truncated. Pure.
//!
//! Source: <https://docs.aws.amazon.com/AmazonS3/latest/API/API_Operations_Amazon_Simple_Storage_Service.html> and
//! <https://cloud.google.com/storage/docs/xml-api/overview>.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Write as _;
use std::ops::Range;

use anyhow::{Context, Result};
use http::request::Parts;
use http::{Method, Response, StatusCode};

use super::object::Object;

const ETAG: &str = "<ETag>\"0\"</ETag>";
/// So late that no registry takes an object for abandoned.
const MODIFIED: &str = "<LastModified>2099-01-01T00:00:00.000Z</LastModified>";
const INITIATED: &str = "<Initiated>2099-01-01T00:00:00.000Z</Initiated>";
pub const MODIFIED_HEADER: &str = "Thu, 01 Jan 2099 00:00:00 GMT";
const WHOLE_LIST: &str = "<IsTruncated>false</IsTruncated>";

#[derive(Default)]
pub struct Objects {
    objects: BTreeMap<String, Object>,
    /// The key and the parts of each multipart upload.
    uploads: HashMap<String, (String, BTreeMap<u32, Object>)>,
}

pub fn response(status: StatusCode, body: Object) -> Result<Response<Object>> {
    Ok(Response::builder().status(status).header("etag", "\"0\"").body(body)?)
}

pub fn xml(root: &str, content: &str) -> Result<Response<Object>> {
    response(StatusCode::OK, Object::of(format!("<{root}>{content}</{root}>")))
}

pub fn error(status: StatusCode, code: &str) -> Result<Response<Object>> {
    response(status, Object::of(format!("<Error><Code>{code}</Code></Error>")))
}

/// The key in `/BUCKET/KEY`.
pub fn key_of(path: &str) -> String {
    let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
    path.trim_start_matches('/').split_once('/').map_or("", |(_, key)| key).to_owned()
}

/// Parses `bytes=FIRST-LAST` or `bytes=FIRST-`.
fn range_of(header: Option<&str>, length: u64) -> Option<Range<u64>> {
    let (first, last) = header?.strip_prefix("bytes=")?.split_once('-')?;
    Some(first.parse().ok()?..last.parse().map_or(length, |last: u64| length.min(last + 1)))
}

pub fn download(object: &Object, range: Option<&str>) -> Result<Response<Object>> {
    let (found, length) =
        (Response::builder().header("last-modified", MODIFIED_HEADER).header("etag", "\"0\""), object.len());
    match range_of(range, length) {
        None => Ok(found.body(object.clone())?),
        Some(range) if range.is_empty() => error(StatusCode::RANGE_NOT_SATISFIABLE, "InvalidRange"),
        Some(range) => Ok(found
            .status(StatusCode::PARTIAL_CONTENT)
            .header("content-range", format!("bytes {}-{}/{length}", range.start, range.end - 1))
            .body(object.slice(range))?),
    }
}

impl Objects {
    pub fn copy_prefix(&mut self, from: &str, to: &str) {
        let copy =
            |(key, object): (&String, &Object)| Some((format!("{to}{}", key.strip_prefix(from)?), object.clone()));
        let copies: Vec<_> = self.objects.iter().filter_map(copy).collect();
        self.objects.extend(copies);
    }

    pub fn answer(&mut self, request: &Parts, mut body: Object) -> Result<Response<Object>> {
        let query: HashMap<_, _> = form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes()).collect();
        let parameter = |name: &str| query.get(name).map(|value| &**value);
        let header = |name: &str| request.headers.get(name).and_then(|value| value.to_str().ok());
        let (key, prefix) = (key_of(request.uri.path()), parameter("prefix").unwrap_or_default());
        if let Some(source) = header("x-amz-copy-source") {
            let Some(source) = self.objects.get(&key_of(source)) else {
                return error(StatusCode::NOT_FOUND, "NoSuchKey");
            };
            body = source.slice(range_of(header("x-amz-copy-source-range"), source.len()).unwrap_or(0..u64::MAX));
        }
        if let Some(id) = parameter("uploadId") {
            return self.answer_for_upload(&request.method, id, parameter("partNumber"), body);
        }
        match request.method {
            Method::GET if parameter("uploads").is_some() => {
                let uploads = self.uploads.iter().filter(|(_, (key, _))| key.starts_with(prefix));
                let list = uploads.fold(WHOLE_LIST.to_owned(), |list, (id, (key, _))| {
                    format!("{list}<Upload><Key>{key}</Key><UploadId>{id}</UploadId>{INITIATED}</Upload>")
                });
                xml("ListMultipartUploadsResult", &list)
            }
            Method::GET if key.is_empty() => self.list(prefix, parameter("delimiter"), parameter("max-keys")),
            Method::GET | Method::HEAD => match self.objects.get(&key) {
                Some(object) => download(object, header("range")),
                None => error(StatusCode::NOT_FOUND, "NoSuchKey"),
            },
            Method::POST if parameter("uploads").is_some() => {
                let id = rand::random::<u64>().to_string();
                self.uploads.insert(id.clone(), (key, BTreeMap::new()));
                xml("InitiateMultipartUploadResult", &format!("<UploadId>{id}</UploadId>"))
            }
            Method::POST if parameter("delete").is_some() => {
                for key in body.into_text().split("<Key>").filter_map(|rest| Some(rest.split_once("</Key>")?.0)) {
                    self.objects.remove(key);
                }
                xml("DeleteResult", "")
            }
            Method::PUT => {
                self.objects.insert(key, body);
                xml("CopyObjectResult", ETAG)
            }
            Method::DELETE => {
                self.objects.remove(&key);
                response(StatusCode::NO_CONTENT, Object::default())
            }
            _ => error(StatusCode::NOT_IMPLEMENTED, "NotImplemented"),
        }
    }

    fn answer_for_upload(
        &mut self,
        method: &Method,
        id: &str,
        part: Option<&str>,
        body: Object,
    ) -> Result<Response<Object>> {
        let Some((key, parts)) = self.uploads.get_mut(id) else { return error(StatusCode::NOT_FOUND, "NoSuchUpload") };
        match *method {
            Method::PUT => {
                parts.insert(part.context("the part has no number")?.parse()?, body);
                xml("CopyPartResult", ETAG)
            }
            Method::GET => {
                let mut list = WHOLE_LIST.to_owned();
                for (number, part) in parts {
                    write!(list, "<Part><PartNumber>{number}</PartNumber><Size>{}</Size>{ETAG}</Part>", part.len())?;
                }
                xml("ListPartsResult", &list)
            }
            Method::POST => {
                self.objects.insert(key.clone(), Object::join(std::mem::take(parts).into_values()));
                self.uploads.remove(id);
                xml("CompleteMultipartUploadResult", ETAG)
            }
            _ => {
                self.uploads.remove(id);
                response(StatusCode::NO_CONTENT, Object::default())
            }
        }
    }

    fn list(&self, prefix: &str, delimiter: Option<&str>, max_keys: Option<&str>) -> Result<Response<Object>> {
        let (mut list, mut directories) = (WHOLE_LIST.to_owned(), BTreeSet::new());
        let found = self.objects.range(prefix.to_owned()..).take_while(|(key, _)| key.starts_with(prefix));
        // distribution asks for one key to learn whether a path exists.
        for (key, object) in found.take(if max_keys == Some("1") { 1 } else { usize::MAX }) {
            match delimiter.filter(|text| !text.is_empty()).and_then(|text| key[prefix.len()..].find(text)) {
                Some(end) => drop(directories.insert(&key[..=prefix.len() + end])),
                None => write!(list, "<Contents><Key>{key}</Key><Size>{}</Size>{MODIFIED}</Contents>", object.len())?,
            }
        }
        for directory in directories {
            write!(list, "<CommonPrefixes><Prefix>{directory}</Prefix></CommonPrefixes>")?;
        }
        xml("ListBucketResult", &list)
    }
}
