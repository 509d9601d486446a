//! Extracts single values from short XML responses.

/// Returns the text of the first element with this name. In AWS's responses, the elements that are read have no
/// attributes and no children, so no XML parser is needed.
pub fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once('<')?;
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&amp;", "&"),
    ];
    Some(
        entities
            .iter()
            .fold(text.trim().to_owned(), |text, (entity, plain)| {
                text.replace(entity, plain)
            }),
    )
}
