//! Encodes a mail for sending by SMTP. All bytes are ASCII except in addresses, and lines end in CRLF.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use lettre::message::header::{ContentTransferEncoding, ContentType};
use lettre::message::{MultiPart, SinglePart};
use quorate_alerting::notify::{Mail, Mailbox};

/// RFC 5322 recommends lines of at most this length.
const LINE_CHARS: usize = 78;
/// The maximum length of a word in a header. A line may have 998 bytes, and the header's name needs some of them.
const MAX_WORD_BYTES: usize = 900;
/// The number of bytes of text in one encoded word. The word then has 64 characters, and RFC 2047 allows 75.
const ENCODED_WORD_BYTES: usize = 39;

pub(super) fn write(mail: &Mail) -> Vec<u8> {
    let mut head = String::new();
    for (name, value) in &mail.headers {
        head.push_str(&header(name, value));
    }
    head.push_str("MIME-Version: 1.0\r\n");
    // Mail programs show the last alternative that they understand, so the HTML comes after the plain text.
    let mut body = MultiPart::alternative().build();
    if !mail.text.is_empty() || mail.html.is_empty() {
        body = body.singlepart(part(ContentType::TEXT_PLAIN, &mail.text));
    }
    if !mail.html.is_empty() {
        body = body.singlepart(part(ContentType::TEXT_HTML, &mail.html));
    }
    [head.into_bytes(), body.formatted()].concat()
}

fn part(kind: ContentType, text: &str) -> SinglePart {
    let part = SinglePart::builder()
        .header(kind)
        .header(ContentTransferEncoding::QuotedPrintable);
    part.body(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn header(name: &str, value: &str) -> String {
    // Replace line breaks, because one would begin another header.
    let value = value.replace("\r\n", " ").replace(['\r', '\n'], " ");
    let value = value.trim();
    let has_addresses = matches!(name, "From" | "To" | "Cc" | "Reply-To" | "Sender");
    let value = if is_plain(value) {
        value.to_owned()
    } else if has_addresses && let Ok(mailboxes) = Mailbox::parse_list(value) {
        // Only display names may be encoded, because nobody could reply to an encoded address.
        mailboxes.iter().map(mailbox).collect::<Vec<_>>().join(", ")
    } else {
        encoded_words(value)
    };
    let mut header = format!("{name}:");
    let mut line_bytes = header.len();
    for (at, word) in value.split(' ').enumerate() {
        if at > 0 && !word.is_empty() && line_bytes + 1 + word.len() > LINE_CHARS {
            header.push_str("\r\n");
            line_bytes = 0;
        }
        header.push(' ');
        header.push_str(word);
        line_bytes += 1 + word.len();
    }
    header + "\r\n"
}

/// Whether a text can be put into a header without encoding, if long lines are folded at spaces.
fn is_plain(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte == b'\t' || (b' '..=b'~').contains(&byte))
        && text.split(' ').all(|word| word.len() <= MAX_WORD_BYTES)
        && !text.contains(&" ".repeat(LINE_CHARS))
}

fn mailbox(Mailbox { name, address }: &Mailbox) -> String {
    if name.is_empty() {
        address.clone()
    } else if is_plain(name) && !name.contains(['"', '\\']) {
        format!("\"{name}\" <{address}>")
    } else {
        format!("{} <{address}>", encoded_words(name))
    }
}

fn encoded_words(mut text: &str) -> String {
    let mut words = Vec::new();
    while !text.is_empty() {
        let (word, rest) = text.split_at(text.floor_char_boundary(ENCODED_WORD_BYTES));
        words.push(format!("=?utf-8?b?{}?=", BASE64_STANDARD.encode(word)));
        text = rest;
    }
    words.join(" ")
}
