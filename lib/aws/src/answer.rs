//! Extracts single values from short XML responses.

/// The text of the first element of this name. In these responses, such elements have no attributes and no children.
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
