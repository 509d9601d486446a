//! gRPC methods and their messages, as a node describes them to its clients.

use std::collections::BTreeSet;

use prost::Message as _;
use tonic::transport::Endpoint;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

/// The parts of `google.protobuf.FileDescriptorProto` that say what is on the wire.
#[derive(Clone, PartialEq, prost::Message)]
struct File {
    #[prost(string, tag = "2")]
    package: String,
    #[prost(string, repeated, tag = "3")]
    dependencies: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    messages: Vec<MessageType>,
    #[prost(message, repeated, tag = "5")]
    enums: Vec<Enum>,
    #[prost(message, repeated, tag = "6")]
    services: Vec<Service>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MessageType {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    fields: Vec<Field>,
    #[prost(message, repeated, tag = "3")]
    nested: Vec<MessageType>,
    #[prost(message, repeated, tag = "4")]
    enums: Vec<Enum>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Field {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int32, tag = "3")]
    number: i32,
    #[prost(int32, tag = "4")]
    label: i32,
    #[prost(int32, tag = "5")]
    kind: i32,
    #[prost(string, tag = "6")]
    type_name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Enum {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    values: Vec<EnumValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct EnumValue {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int32, tag = "2")]
    number: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    methods: Vec<Method>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Method {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    input: String,
    #[prost(string, tag = "3")]
    output: String,
    #[prost(bool, tag = "5")]
    client_streams: bool,
    #[prost(bool, tag = "6")]
    server_streams: bool,
}

/// The names of the field types, in the order of their numbers in `google.protobuf.FieldDescriptorProto.Type`. The
/// numbers begin at 1.
const KINDS: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "group",
    "message", "bytes", "uint32", "enum", "sfixed32", "sfixed64", "sint32", "sint64",
];
const REPEATED: i32 = 3;

/// Returns a line for every method, field and enumeration value, with its number and type. This includes the messages
/// between nodes, because old and new nodes have to understand each other during an upgrade.
pub(crate) async fn services(address: &str) -> BTreeSet<String> {
    let channel = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut client = ServerReflectionClient::new(channel.connect().await.unwrap());
    let mut ask = async |request: MessageRequest| {
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(request),
        };
        let answers = client.server_reflection_info(tokio_stream::iter([request])).await;
        let answer = answers.unwrap().into_inner().message().await.unwrap().unwrap();
        answer.message_response.unwrap()
    };
    let MessageResponse::ListServicesResponse(list) = ask(MessageRequest::ListServices(String::new())).await
    else {
        panic!("no list of services")
    };
    let mut found = BTreeSet::new();
    let mut asked = BTreeSet::new();
    let services = list.service.into_iter().map(|service| service.name);
    let mut todo: Vec<MessageRequest> = services.map(MessageRequest::FileContainingSymbol).collect();
    while let Some(request) = todo.pop() {
        let MessageResponse::FileDescriptorResponse(answer) = ask(request.clone()).await else {
            panic!("{request:?} isn't described")
        };
        for bytes in answer.file_descriptor_proto {
            let file = File::decode(&bytes[..]).unwrap();
            let new = file
                .dependencies
                .iter()
                .filter(|name| asked.insert((*name).clone()));
            todo.extend(new.cloned().map(MessageRequest::FileByFilename));
            describe(&file, &mut found);
        }
    }
    found
}

fn describe(file: &File, found: &mut BTreeSet<String>) {
    for service in &file.services {
        for method in &service.methods {
            let stream = |streams: bool| if streams { "stream " } else { "" };
            found.insert(format!(
                "{}.{}/{}({}{}) returns ({}{})",
                file.package,
                service.name,
                method.name,
                stream(method.client_streams),
                method.input.trim_start_matches('.'),
                stream(method.server_streams),
                method.output.trim_start_matches('.')
            ));
        }
    }
    enumerations(&file.package, &file.enums, found);
    for message in &file.messages {
        fields(&file.package, message, found);
    }
}

fn fields(within: &str, message: &MessageType, found: &mut BTreeSet<String>) {
    let name = format!("{within}.{}", message.name);
    for field in &message.fields {
        let kind = match field.type_name.trim_start_matches('.') {
            "" => KINDS[field.kind as usize - 1],
            name => name,
        };
        let repeated = if field.label == REPEATED { "repeated " } else { "" };
        found.insert(format!(
            "{name} {}: {repeated}{kind} {}",
            field.number, field.name
        ));
    }
    enumerations(&name, &message.enums, found);
    for nested in &message.nested {
        fields(&name, nested, found);
    }
}

fn enumerations(within: &str, enums: &[Enum], found: &mut BTreeSet<String>) {
    for one in enums {
        let values = one.values.iter();
        found.extend(values.map(|value| format!("{within}.{} {}: {}", one.name, value.number, value.name)));
    }
}
