//! The commands of the first feature level.

use super::*;

/// A command of each kind of the first level, in an order in which most of them succeed.
pub(super) fn commands() -> Vec<Command> {
    let repository = || "team/app".parse().unwrap();
    let hello = Digest::of(b"hello");
    let other = Digest::of(b"other");
    let manifest = Bytes::from_static(b"{\"schemaVersion\":2}");
    let digest = Digest::of(&manifest);
    let upload = |name: &str| UploadId(name.into());
    let expires = TIME.after(86_400_000);
    let record = |name: &str| RecordUpload {
        repository: repository(),
        upload: upload(name),
        expected_offset: 0,
        segment: segment(SegmentLocation::Object(object(name))),
        hash: HashState {
            algorithm: Algorithm::Sha256,
            length: 5,
            state: Bytes::from_static(&[1, 2, 3]),
            sum: crc32c::crc32c(&[1, 2, 3]),
        },
        expires,
    };
    let put = PutManifest {
        repository: repository(),
        digest,
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        bytes: manifest,
        artifact_type: Some("application/example".into()),
        subject: Some(other),
        annotations: BTreeMap::from([("key".into(), "value".into())]),
        blobs: vec![ManifestPart { digest: hello, size: 5 }],
        foreign: Vec::new(),
        children: vec![],
        tags: vec!["latest".parse().unwrap()],
        condition: Some(Condition::Absent),
        sparse: false,
    };
    let children = PutManifest {
        digest: other,
        bytes: Bytes::from_static(b"other"),
        foreign: Vec::new(),
        children: vec![ManifestPart { digest, size: 19 }],
        condition: None,
        tags: vec![],
        sparse: true,
        ..put.clone()
    };
    vec![
        Command::Bootstrap(Bootstrap {
            cluster: "c".into(),
            epoch: 1,
            upload_key: Bytes::from_static(&[7; 32]),
            level: None,
        }),
        Command::SetGcSettings(GcSettings { untagged: Some(3_600_000), ..GcSettings::default() }),
        Command::CommitBlob(CommitBlob {
            repository: repository(),
            digest: hello,
            size: 5,
            upload: None,
            segment: Some(segment(SegmentLocation::Inline(Bytes::from_static(b"hello")))),
        }),
        Command::RecordUpload(record("one")),
        Command::RecordUpload(record("two")),
        Command::CancelUpload(CancelUpload { repository: repository(), upload: upload("one"), expires }),
        Command::CommitBlob(CommitBlob {
            repository: repository(),
            digest: other,
            size: 5,
            upload: Some(FinishedUpload { upload: upload("two"), expected_offset: 5, expires }),
            segment: None,
        }),
        Command::MountBlob(MountBlob {
            repository: "other/app".parse().unwrap(),
            digest: hello,
            from: vec![repository()],
        }),
        Command::RenewLink(BlobLink { repository: repository(), digest: hello }),
        Command::PutManifest(Box::new(put)),
        Command::PutManifest(Box::new(children)),
        Command::DeleteTag(DeleteTag {
            repository: repository(),
            tag: "latest".parse().unwrap(),
            condition: Some(Condition::Matches(vec![other])),
        }),
        Command::DeleteManifest(DeleteManifest { repository: repository(), digest: hello }),
        Command::DeleteBlob(BlobLink { repository: "other/app".parse().unwrap(), digest: hello }),
        Command::Expire(Expire { limit: 10 }),
        Command::CloseDay(CloseDay { day: 20_251_230 }),
        Command::ForgetObjects(ForgetObjects { keys: vec![object("one")] }),
        Command::MarkDamaged(MarkDamaged { digest: other, key: object("two") }),
        Command::ReplaceSegments(ReplaceSegments {
            digest: other,
            old: vec![object("two")],
            new: segment(SegmentLocation::Object(object("three"))),
        }),
        Command::RaiseLevel(RaiseLevel { level: 1 }),
        Command::PinBackup(PinBackup { name: "nightly".into(), keep_until: Some(expires), snapshot: None }),
        Command::PinBackup(PinBackup {
            name: "nightly".into(),
            keep_until: None,
            snapshot: Some(StoredSnapshot { position: 22, term: 1, id: "01abc".into(), length: 4711, sum: 7 }),
        }),
        Command::ForgetBackup(ForgetBackup { name: "other".into(), position: None }),
    ]
}
