//! Compiles the `.proto` files with protox, so that no `protoc` has to be installed.

use prost::Message as _;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = [
        "quorate/v1/write.proto",
        "quorate/v1/invitations.proto",
        "quorate/v1/query.proto",
        "quorate/v1/cluster.proto",
        "quorate/v1/membership.proto",
        "quorate/v1/backups.proto",
        "quorate/v1/alerts.proto",
        "quorate/v1/cleaning.proto",
        "quorate/v1/dashboards.proto",
        "quorate/v1/scrape.proto",
        "quorate/v1/traces.proto",
        "quorate/internal/v1/internal.proto",
    ];
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(files, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let services = descriptors.file.iter().flat_map(|file| {
        let package = file.package().to_owned();
        file.service.iter().map(move |service| (package.clone(), service))
    });
    let methods: Vec<String> = services
        .flat_map(|(package, service)| {
            let service_name = format!("/{package}.{}", service.name());
            service
                .method
                .iter()
                .map(move |method| format!("{service_name}/{}", method.name()))
        })
        .collect();
    std::fs::write(out.join("methods.rs"), format!("&{methods:?}"))?;
    tonic_prost_build::configure()
        // Payloads stay slices of the received message instead of copies.
        .bytes(".quorate.internal.v1")
        .compile_fds(descriptors)?;
    Ok(())
}
