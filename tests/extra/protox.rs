//! Compares `proto/src/generated/` with what the `.proto` files produce.
//!
//! The generated code is committed, so a normal build compiles no code generator. `protox` replaces
//! `protoc`, which would have to be installed. If the generated files do not compile, for example after
//! a merge, empty them and then update them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use prost::Message;

const COMMAND: &str = "ANATOMY_UPDATE_PROTO=1 cargo test -p extra-tests --features protox";

#[test]
fn generated_files_match_the_proto_files() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto");
    let committed = package.join("src/generated");
    let expected = generate(&package.join("proto")).expect("the .proto files are valid");
    if std::env::var_os("ANATOMY_UPDATE_PROTO").is_some() {
        replace(&committed, &expected).expect("src/generated can be written");
    }
    let found = read(&committed).expect("src/generated can be read");
    let names: BTreeSet<&String> = expected.keys().chain(found.keys()).collect();
    let outdated: Vec<&String> =
        names.into_iter().filter(|name| expected.get(*name) != found.get(*name)).collect();
    assert!(
        outdated.is_empty(),
        "proto/src/generated differs from proto/proto in {outdated:?}; update it with\n    {COMMAND}"
    );
}

/// Names and contents of the files that belong in `src/generated/`.
fn generate(proto: &Path) -> Result<BTreeMap<String, Vec<u8>>, Box<dyn std::error::Error>> {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("generated");
    replace(&out, &BTreeMap::new())?;
    let sources = read(proto)?;
    let mut descriptors = protox::compile(sources.keys(), [proto])?;
    tonic_prost_build::configure()
        .btree_map(".")
        .bytes(".")
        // Messages are moved often, and few have a snapshot.
        .boxed(".raftpb.Message.snapshot")
        .build_transport(false)
        .out_dir(&out)
        .compile_fds(descriptors.clone())?;
    let mut files = read(&out)?;
    for code in files.values_mut() {
        let header =
            format!("// Generated from proto/*.proto; do not edit. Update with\n// {COMMAND}\n");
        code.splice(0..0, header.into_bytes());
    }
    // Comments and positions, which servers written in Go leave out too.
    descriptors.file.iter_mut().for_each(|file| file.source_code_info = None);
    files.insert("descriptors.bin".to_owned(), descriptors.encode_to_vec());
    Ok(files)
}

fn read(folder: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let file = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        Ok((entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?))
    };
    fs::read_dir(folder)?.map(file).collect()
}

/// Makes `files` the only content of `folder`.
fn replace(folder: &Path, files: &BTreeMap<String, Vec<u8>>) -> io::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    files.iter().try_for_each(|(name, bytes)| fs::write(folder.join(name), bytes))
}
