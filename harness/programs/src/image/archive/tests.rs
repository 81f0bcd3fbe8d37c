//! Archives that are built from lists of entries. `anatomy-lab` tests those of real tools.

use std::os::unix::fs::{FileTypeExt, MetadataExt};

use serde_json::json;
use tar::EntryType;

use super::*;

const TIME: u64 = 1_600_000_000;

/// Returns a tar file. A name with a slash at its end is a folder. `->` before the content makes a link, `=>` a hard
/// link and `|` a FIFO.
fn tar<N: AsRef<str>, C: AsRef<[u8]>>(entries: &[(N, C)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, content) in entries {
        let (name, mut header) = (name.as_ref(), tar::Header::new_gnu());
        let (kind, target, content): (_, &[u8], &[u8]) = match content.as_ref() {
            [b'-', b'>', target @ ..] => (EntryType::Symlink, target, b""),
            [b'=', b'>', target @ ..] => (EntryType::Link, target, b""),
            b"|" => (EntryType::Fifo, b"", b""),
            _ if name.ends_with('/') => (EntryType::Directory, b"", b""),
            content if name == "pax" => (EntryType::XHeader, b"", content),
            content => (EntryType::Regular, b"", content),
        };
        // The library would refuse some of these names.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(kind);
        header.set_mode(if kind.is_dir() { 0o2750 } else { 0o640 });
        header.set_mtime(TIME);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content).unwrap();
    }
    builder.into_inner().unwrap()
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hexadecimal(ring::digest::digest(&SHA256, bytes).as_ref()))
}

/// Returns an archive in the oldest form of `docker save`.
fn saved(layers: &[Vec<u8>], config: &Value) -> Vec<u8> {
    let names = Vec::from_iter((0..layers.len()).map(|number| format!("{number}/layer.tar")));
    let manifest = json!([{ "Config": "c.json", "RepoTags": null, "Layers": names }]);
    let lists = [("c.json", config), ("manifest.json", &manifest)];
    let lists = lists.map(|(name, value)| (name.to_owned(), value.to_string().into_bytes()));
    tar(&Vec::from_iter(names.into_iter().zip(layers.iter().cloned()).chain(lists)))
}

/// Returns the folder with the files and the configuration, or the error.
fn unpack(archive: &[u8], suffix: &str) -> Result<(tempfile::TempDir, Config), String> {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.tar"), archive).unwrap();
    let archive = Archive::at(&folder.path().join(format!("a.tar{suffix}"))).unwrap();
    archive.unpack(folder.path()).map(|config| (folder, config)).map_err(|it| it.to_string())
}

/// Lists all files below a folder, each with its content.
fn list(top: &Path, below: &str) -> Vec<String> {
    let mut all = Vec::new();
    for entry in fs::read_dir(top.join(below)).unwrap().flatten() {
        let name = format!("{below}{}", entry.file_name().display());
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => all.extend(list(top, &format!("{name}/"))),
            kind if kind.is_file() => {
                all.push(format!("{name}={}", fs::read_to_string(entry.path()).unwrap()))
            }
            _ => all.push(name),
        }
    }
    all.sort();
    all
}

fn files(layers: &[&[(&str, &str)]]) -> String {
    let layers = Vec::from_iter(layers.iter().map(|it| tar(it)));
    list(&unpack(&saved(&layers, &json!({})), "").unwrap().0.path().join(FILES), "").join(" ")
}

#[test]
fn whiteouts_hide_only_lower_layers_in_every_order() {
    let lower = [
        ("a/b/old", "1"),
        ("a/file", "1"),
        ("c/same", "1"),
        ("c/kept", "1"),
        ("d/old", "1"),
        ("e", "->c"),
    ];
    let mut upper = [
        ("a/", ""),
        ("a/b/new", "2"),
        ("a/.wh..wh..opq", ""),
        ("c/same", "2"),
        ("c/.wh.same", ""),
        ("d/new", "2"),
        (".wh.d", ""),
        ("e/", ""),
        ("e/.wh..wh..opq", ""),
        ("missing/.wh.none", ""),
        (".wh..wh.plnk/1", "2"),
    ];
    for turn in 0..2 * upper.len() {
        assert_eq!(files(&[&lower, &upper]), "a/b/new=2 c/kept=1 c/same=2 d/new=2", "{upper:?}");
        upper.rotate_left(1);
        if turn == upper.len() - 1 {
            upper.reverse();
        }
    }
}

#[test]
fn entry_replaces_one_of_another_kind_and_follows_links_within_the_image() {
    let outside = tempfile::tempdir().unwrap();
    let away = outside.path().to_str().unwrap();
    let link = format!("->{away}");
    let lower = [
        ("file", "1"),
        ("folder/a", "1"),
        ("one", "1"),
        ("two", "=>one"),
        ("link", &link),
        ("up", "->../.."),
    ];
    let upper = [
        ("file/", ""),
        ("file/a", "2"),
        ("folder", "2"),
        ("three", "=>/one"),
        ("one", "2"),
        ("link/through", "2"),
        ("up/u", "2"),
        ("../../x/../v", "2"),
    ];
    let expected =
        format!("file/a=2 folder=2 link one=2 three=1 {}/through=2 two=1 u=2 up v=2", &away[1..]);
    let mut expected = Vec::from_iter(expected.split(' '));
    expected.sort_unstable();
    assert_eq!(files(&[&lower, &upper]), expected.join(" "));
    assert_eq!(fs::read_dir(away).unwrap().count(), 0);
}

#[test]
fn entries_keep_their_kinds_modes_and_times() {
    let lower = [
        ("a/", ""),
        ("a/file", "1"),
        ("a/same", "=>a/file"),
        ("a/link", "->file"),
        ("a/pipe", "|"),
    ];
    let upper = [("pax", "23 mtime=1500000000.25\n"), ("a/exact", "2"), ("b/file", "2")];
    let (folder, _) = unpack(&saved(&[tar(&lower), tar(&upper)], &json!({})), "").unwrap();
    let at = |name: &str| folder.path().join(FILES).join(name).symlink_metadata().unwrap();
    let describe = |name| {
        format!("{:o} {}.{}", at(name).mode() & 0o7777, at(name).mtime(), at(name).mtime_nsec())
    };
    assert_eq!(
        ["a", "a/file", "a/link", "a/pipe", "a/exact", "b"].map(describe),
        [
            "2750 1600000000.0",
            "640 1600000000.0",
            "777 1600000000.0",
            "640 1600000000.0",
            "640 1500000000.250000000",
            "755 0.0"
        ]
    );
    assert!(at("a/pipe").file_type().is_fifo() && at("a/same").ino() == at("a/file").ino());
}

/// An OCI layout.
#[derive(Default)]
struct Layout(Vec<(String, Vec<u8>)>);

impl Layout {
    /// Returns the descriptor of a new blob, with these further fields.
    fn put(&mut self, content: impl Into<Vec<u8>>, mut fields: Value) -> Value {
        let content = content.into();
        fields["digest"] = digest(&content).into();
        self.0.push((format!("blobs/{}", digest(&content).replace(':', "/")), content));
        fields
    }

    /// Adds an image whose user is `OS/ARCHITECTURE/VARIANT/…`. Only its configuration has that platform.
    fn image(&mut self, user: &str, fields: Value) -> Value {
        let mut config = platform(user);
        config["config"] = json!({ "User": user });
        let (config, layer) =
            (self.put(config.to_string(), json!({})), self.put(tar(&[("a", "1")]), json!({})));
        self.put(json!({ "config": config, "layers": [layer] }).to_string(), fields)
    }

    /// Returns the user of the image that is found, or the error.
    fn find(&self, manifests: &[&Value], suffix: &str) -> String {
        let index =
            ("index.json".to_owned(), json!({ "manifests": manifests }).to_string().into_bytes());
        let found = unpack(&tar(&[&self.0[..], &[index]].concat()), suffix);
        found.map_or_else(|why| why, |(_, config)| config.user.unwrap())
    }
}

fn platform(name: &str) -> Value {
    Value::from_iter(["os", "architecture", "variant"].into_iter().zip(name.split('/')))
}

#[test]
fn index_gives_the_plainest_image_for_this_platform_under_any_tag() {
    let mut layout = Layout::default();
    let [plain, v2, v3, windows, attestation] =
        ["linux/amd64", "linux/amd64/v2", "linux/amd64/v3", "windows/amd64", "unknown/unknown"]
            .map(|name| layout.image(name, json!({ "platform": platform(name) })));
    let arm = layout.image("linux/arm64", json!({}));
    let absent = json!({ "digest": "sha256:00", "platform": platform("linux/s390x") });
    let all = json!({ "manifests": [windows, v3, absent, plain, attestation, arm, v2] });
    let tag = |name| json!({ "annotations": { "org.opencontainers.image.ref.name": name } });
    let [first, latest] =
        ["app:1", "app:latest"].map(|name| layout.put(all.to_string(), tag(name)));
    let other = layout.image("linux/amd64//other", tag("example.com/db:2"));
    assert_eq!(layout.find(&[&first, &latest], ""), "linux/amd64");
    assert_eq!(layout.find(&[&v3, &v2], ""), "linux/amd64/v2");
    for name in [":2", ":db:2", ":example.com/db:2"] {
        assert_eq!(layout.find(&[&first, &other], name), "linux/amd64//other");
    }
    assert_eq!(
        layout.find(&[&first, &other], ""),
        "it has several images; add `:` and one of these names to its path: `app:1`, `example.com/db:2`"
    );
    assert_eq!(layout.find(&[&first], ":b:1"), "it has no image `b:1`; found `app:1`");
    assert_eq!(
        layout.find(&[&arm, &windows, &attestation], ""),
        "it has no image for linux/amd64, but only an image for linux/arm64 and an image for windows/amd64"
    );
}

#[test]
fn layout_that_is_damaged_or_has_no_image_names_the_cause() {
    let mut layout = Layout::default();
    let image = layout.image("linux/amd64", json!({}));
    for (number, cause) in [
        (0, "does not match the digest"),
        (1, "layer 1 (blobs/sha256/"),
        (2, "does not match the digest"),
    ] {
        let mut damaged = Layout(layout.0.clone());
        damaged.0[number].1.push(b' ');
        assert!(damaged.find(&[&image], "").contains(cause), "{}", damaged.find(&[&image], ""));
        damaged.0.remove(number);
        assert!(damaged.find(&[&image], "").contains("missing"), "{}", damaged.find(&[&image], ""));
    }
    for (manifest, cause) in [
        (json!({ "config": { "mediaType": "application/vnd.cncf.helm.config.v1+json" } }), "helm"),
        (json!({ "config": {}, "layers": [{ "mediaType": "a.tar+gzip+encrypted" }] }), "encrypted"),
        (json!({ "fsLayers": [] }), "schema 1"),
        (json!({ "manifests": [{ "digest": "sha256:../../a" }] }), "invalid digest"),
        (json!({ "manifests": vec![&image; 600] }), "more than 500 manifests"),
    ] {
        let descriptor = layout.put(manifest.to_string(), json!({}));
        assert!(
            layout.find(&[&descriptor], "").contains(cause),
            "{}",
            layout.find(&[&descriptor], "")
        );
    }
}

#[test]
fn archive_that_is_damaged_names_the_cause() {
    let layer = tar(&[("a", "1".repeat(600))]);
    let of_layer = |layer: &[u8]| saved(&[layer.to_vec()], &json!({}));
    let of_config = |config| saved(std::slice::from_ref(&layer), &config);
    for (archive, cause) in [
        (b"<html>".to_vec(), "not a tar archive"),
        (b"BZh91AY&SY".to_vec(), "bzip2 is not supported"),
        (Vec::new(), "neither manifest.json nor index.json"),
        (of_layer(&layer)[..1000].to_vec(), "it is truncated in \"0/layer.tar\""),
        (of_layer(&layer[..1100]), "layer 1 (0/layer.tar): it is truncated in \"a\""),
        (of_layer(&[0x1f, 0x8b, 8, 0, 0]), "its gzip data is damaged or truncated"),
        (of_layer(b"\xfd7zXZ\0\0"), "its xz data is damaged or truncated"),
        (of_layer(&tar(&[("a/.wh.", "")])), "this whiteout names no file"),
        (of_layer(&tar(&[("a", "=>b")])), "\"a\": its target \"b\""),
        (of_layer(&tar(&[("a", "->b/../a"), ("a/c", "")])), "\"a/c\": Too many levels"),
        (
            of_config(json!({ "rootfs": { "diff_ids": [digest(b"")] } })),
            "does not match the digest",
        ),
        (
            of_config(json!({ "rootfs": { "diff_ids": ["a", "b"] } })),
            "1 layers, but its configuration has 2",
        ),
        (of_config(json!({ "config": { "Cmd": "sh" } })), "c.json: invalid type: string \"sh\""),
        (tar(&[("manifest.json", "[{")]), "manifest.json: EOF"),
    ] {
        let why = unpack(&archive, "").err().unwrap_or_default();
        assert!(why.contains(cause), "{cause:?} is not in {why:?}");
    }
    assert!(unpack(&of_layer(&layer[..1112]), "").is_ok());
}
