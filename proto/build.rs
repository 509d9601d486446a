//! Compiles the `.proto` files with protox, so that no `protoc` has to be installed.

use std::path::PathBuf;

use prost::Message as _;
use protox::prost_reflect::prost_types::DescriptorProto;
use protox::prost_reflect::prost_types::field_descriptor_proto::Type;
use tonic_prost_build::Builder;

/// The messages that have a JSON form, each with its name in the HTTP reference.
const JSON_MESSAGES: &[(&str, &str)] = &[
    ("MembershipStatus", "Membership"),
    ("MembershipSettings", "MembershipSettings"),
    ("Member", "Member"),
    ("Healing", "Healing"),
    ("GroupPlacement", "Placement"),
    ("ReplicaMove", "ReplicaMove"),
    ("LeaderMove", "LeaderMove"),
    ("BlockedMove", "BlockedMove"),
    ("ReplicaScrub", "ReplicaScrub"),
    ("ClusterHealth", "ClusterHealth"),
    ("Problem", "Problem"),
    ("ImpairedLink", "ImpairedLink"),
    ("ArchiveStatus", "ArchiveStatus"),
    ("ArchivedSignal", "ArchivedSignal"),
    ("LostItem", "LostItem"),
    ("ArchiveReads", "ArchiveReads"),
];

/// The fields that need custom serde attributes. All other fields are written as their plain value, under their name in
/// camel case.
const JSON_FIELDS: &[(&str, &str)] = &[
    ("MembershipStatus.meta_index", "#[serde(skip)]"),
    (
        "MembershipStatus.settings",
        r#"#[serde(serialize_with = "crate::json::or_default")] #[schemars(with = "MembershipSettings")]"#,
    ),
    ("ArchiveStatus.lost_hash", "#[serde(skip)]"),
    ("ClusterHealth.node", "#[serde(skip)]"),
    ("ClusterHealth.up_nodes", "#[serde(skip)]"),
    ("ClusterHealth.leaders", "#[serde(skip)]"),
    ("ImpairedLink.from_node", r#"#[serde(rename = "from")]"#),
    ("ImpairedLink.to_node", r#"#[serde(rename = "to")]"#),
    ("ImpairedLink.relay_node", r#"#[serde(rename = "relay")]"#),
];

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
        "quorate/v1/logs.proto",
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
    // Generate `Bytes` fields, so that payloads are slices of the received message instead of copies.
    let mut builder = tonic_prost_build::configure().bytes(".quorate.internal.v1");
    if cfg!(feature = "json") {
        let public = descriptors
            .file
            .iter()
            .filter(|file| file.package() == "quorate.v1");
        for message in public.flat_map(|file| &file.message_type) {
            builder = derive_json(builder, message);
        }
        for (field, attribute) in JSON_FIELDS {
            builder = builder.field_attribute(format!(".quorate.v1.{field}"), attribute);
        }
    }
    builder.compile_fds(descriptors)?;
    Ok(())
}

/// Derives JSON and its schema for one of [`JSON_MESSAGES`]. An enum is written as its name in lower case.
fn derive_json(mut builder: Builder, message: &DescriptorProto) -> Builder {
    let Some((name, shown)) = JSON_MESSAGES.iter().find(|(name, _)| *name == message.name()) else {
        return builder;
    };
    let path = format!(".quorate.v1.{name}");
    let derive = |case: &str, name: &str| {
        format!(
            "#[derive(serde::Serialize, schemars::JsonSchema)] #[serde(rename_all = {case:?}, rename = {name:?})]"
        )
    };
    builder = builder.message_attribute(&path, derive("camelCase", shown));
    for nested in &message.enum_type {
        let path = format!("{path}.{}", nested.name());
        let zero = nested.value[0].name();
        let undocumented = format!("#[serde(rename = {:?})] #[schemars(skip)]", zero.to_lowercase());
        builder = builder
            .enum_attribute(&path, derive("snake_case", &format!("{shown}{}", nested.name())))
            .field_attribute(format!("{path}.{zero}"), undocumented);
    }
    for field in message.field.iter().filter(|field| field.r#type() == Type::Enum) {
        // Convert the protobuf name to a Rust path: `.quorate.v1.ReplicaMove.Step` becomes `replica_move::Step`.
        let mut names = field.type_name().rsplit('.');
        let inner = names.next().unwrap_or_default();
        let outer = names.next().unwrap_or_default();
        let module = outer
            .chars()
            .flat_map(|sign| [sign.is_uppercase().then_some('_'), Some(sign)]);
        let module = module.flatten().skip(1).collect::<String>().to_lowercase();
        let kind = format!("{module}::{inner}");
        let by_name = format!(
            "#[serde(serialize_with = \"crate::json::by_name::<{kind}, _>\")] #[schemars(with = {kind:?})]"
        );
        builder = builder.field_attribute(format!("{path}.{}", field.name()), by_name);
    }
    builder
}
