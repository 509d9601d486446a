//! Converts EC2's XML to JSON values, so that labels can be built in the same way as for the other kinds of discovery.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;
use serde_json::Value;

use super::error::Ec2Error;

/// The maximum depth of nesting. Real responses have about ten levels.
const MAX_DEPTH: usize = 32;

/// Returns the content of the document's element `root`. Child elements named `item` become a list, and other child
/// elements become a mapping.
///
/// An error never quotes the document, because a user who sees the error may have no access to this server.
pub(super) fn parse(xml: &str, root: &'static str) -> Result<Value, Ec2Error> {
    let mut reader = Reader::from_str(xml);
    reader.config_mut().expand_empty_elements = true;
    content(&mut reader, root).ok_or_else(|| Ec2Error::Xml {
        position: reader.buffer_position(),
        root,
    })
}

fn content(reader: &mut Reader<&[u8]>, root: &str) -> Option<Value> {
    // The stack of open elements. Each starts as a string, and becomes a list or a mapping when its first child ends.
    let mut open: Vec<Value> = Vec::new();
    loop {
        let event = reader.read_event().ok()?;
        match (event, open.last_mut()) {
            (Event::Eof, _) => return None,
            (Event::Start(element), parent) => {
                let is_other = parent.is_none() && element.local_name().into_inner() != root;
                if is_other || open.len() == MAX_DEPTH {
                    return None;
                }
                open.push("".into());
            }
            (Event::End(element), _) => {
                let value = open.pop()?;
                let Some(parent) = open.last_mut() else {
                    return Some(value);
                };
                match (element.local_name().into_inner(), parent) {
                    ("item", Value::Array(items)) => items.push(value),
                    ("item", parent) => *parent = vec![value].into(),
                    (name, Value::Object(entries)) => _ = entries.insert(name.into(), value),
                    (name, parent) => *parent = [(name, value)].into_iter().collect(),
                }
            }
            (Event::Text(part), Some(Value::String(text))) => text.push_str(&part.xml10_content()),
            (Event::CData(part), Some(Value::String(text))) => text.push_str(&part.xml10_content()),
            (Event::GeneralRef(name), Some(Value::String(text))) => match name.resolve_char_ref().ok()? {
                Some(sign) => text.push(sign),
                None => text.push_str(resolve_xml_entity(&name)?),
            },
            _ => {}
        }
    }
}
