//! Sends notifications by email.

mod addresses;

use std::collections::BTreeMap;

pub use addresses::{AddressError, Mailbox};
use jiff::Timestamp;
use quorate_http_config::TlsConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::mail::{Mail, MailEncryption, MailLogin};
use crate::notify::render::{Limit, Text};

/// The limit for each part of a mail. Servers commonly accept 10 MB, after encoding.
const PART: Limit = Limit::Bytes(2 << 20);
/// The limit for each header. Postfix accepts 100 KB, after encoding.
const HEADER: Limit = Limit::Bytes(32 << 10);
/// The port on which servers expect TLS from the first byte (RFC 8314).
const IMPLICIT_TLS_PORT: u16 = 465;

pub(super) struct Email {
    to: Text,
    from: Text,
    hello: String,
    host: String,
    port: u16,
    login: Option<Login>,
    encryption: MailEncryption,
    tls_config: TlsConfig,
    headers: BTreeMap<String, Text>,
    threading: Option<Threading>,
    html: Text,
    text: Text,
}

struct Login {
    identity: String,
    username: String,
    password: Secret,
    secret: Secret,
}

/// Which mails of a group belong to the same mail thread: all of them, or those of one day.
#[derive(Clone, Copy)]
enum Threading {
    All,
    Daily,
}

impl Receiver for Email {
    const KIND: &'static str = "email";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["auth_password", "auth_secret"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let from = keys.optional_template("from").filter(|from| !from.is_empty());
        let from = keys.require(from.or(globals.smtp_from.clone()), "from", "smtp_from");
        let to = keys.required_template("to");
        for text in [&from, &to] {
            if let Some(Err(error)) = text.literal().map(Mailbox::parse_list) {
                keys.warn(format!("no mail can be sent with this `{}`: {error}", text.key()));
            }
        }
        let (host, port) = read_smarthost(keys, globals);
        let hello = keys.string("hello").or(globals.smtp_hello.clone());
        if hello
            .as_ref()
            .is_some_and(|hello| hello.contains(char::is_control))
        {
            keys.error("`hello` takes the name of a host, without a line break");
        }
        let is_implicit = keys
            .flag("force_implicit_tls")
            .or(globals.smtp_force_implicit_tls);
        let is_required = keys.flag("require_tls").or(globals.smtp_require_tls);
        let tls_config = keys.tls_config("tls_config");
        let threading = keys.section("threading", read_threading).flatten();
        let own_html = keys.optional_template("html");
        // With the user's own HTML there is no default plain text, because the two would not match.
        let text = if own_html.as_ref().is_none_or(Text::is_empty) {
            r#"{{ template "email.default.text" . }}"#
        } else {
            ""
        };
        Email {
            hello: hello.unwrap_or_else(|| "localhost".to_owned()),
            login: read_login(keys, globals),
            encryption: if is_implicit.unwrap_or(port == IMPLICIT_TLS_PORT) {
                MailEncryption::Implicit
            } else if is_required.unwrap_or(true) {
                MailEncryption::StartTls
            } else {
                MailEncryption::Optional
            },
            tls_config: tls_config
                .unwrap_or_else(|| keys.inherit("smtp_tls_config", &globals.smtp_tls_config)),
            headers: read_headers(keys, &to, threading.is_some()),
            html: own_html
                .unwrap_or_else(|| Text::built_in("html", r#"{{ template "email.default.html" . }}"#)),
            text: keys.template("text", text),
            to,
            from,
            host,
            port,
            threading,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let login = match &self.login {
            Some(login) => Some(MailLogin {
                identity: login.identity.clone(),
                username: login.username.clone(),
                password: sending.secret(&login.password).await?,
                secret: sending.secret(&login.secret).await?,
            }),
            None => None,
        };
        let (shown_from, from) = addresses(sending, &self.from)?;
        let (shown_to, to) = addresses(sending, &self.to)?;
        let Ok([from]) = <[String; 1]>::try_from(from) else {
            return Err(Verdict::Never(
                "`from` has several addresses, but takes one".to_owned(),
            ));
        };
        let mut headers = self.usual_headers(sending, &from);
        headers.extend([("From".to_owned(), shown_from), ("To".to_owned(), shown_to)]);
        for (name, text) in &self.headers {
            // Only the subject is rendered with `cut`, which replaces a broken template with a list of labels. Such a
            // list helps in a subject, but is invalid as an address or an id, so the other headers use `value`.
            let value = if name == "Subject" {
                sending.render.cut(text, HEADER)
            } else {
                sending.render.value(text)
            };
            if !value.trim().is_empty() {
                headers.insert(name.clone(), value);
            }
        }
        let mail = Mail {
            host: self.host.clone(),
            port: self.port,
            hello: self.hello.clone(),
            encryption: self.encryption,
            tls_config: self.tls_config.clone(),
            text: sending.render.fit(&self.text, PART),
            html: sending.render.fit_html(&self.html, PART),
            login,
            from,
            to,
            headers,
        };
        match sending.transport.mail(mail).await {
            Verdict::Delivered => Ok(()),
            refusal => Err(refusal),
        }
    }
}

impl Email {
    fn usual_headers(&self, sending: &Sending<'_>, from: &str) -> BTreeMap<String, String> {
        let now = Timestamp::from_millisecond(sending.now_ms).unwrap_or_default();
        let domain = from.rsplit('@').next().filter(|domain| domain.is_ascii());
        // All attempts use the same message id, so that a repeated mail can be recognised.
        let id = format!("<{}@{}>", sending.notification.id, domain.unwrap_or("quorate"));
        let date = now.strftime("%a, %d %b %Y %H:%M:%S +0000").to_string();
        let mut headers = vec![("Message-Id", id), ("Date", date)];
        if let Some(threading) = self.threading {
            let day = match threading {
                Threading::All => String::new(),
                Threading::Daily => now.strftime("%Y-%m-%d").to_string(),
            };
            // The id has Alertmanager's format, so that existing mail threads continue after a migration from
            // Alertmanager.
            let root = format!("<alert-{:.16}-{day}@alertmanager>", sending.group_hash());
            headers.extend([("References", root.clone()), ("In-Reply-To", root)]);
        }
        headers
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

/// Renders a list of addresses. Returns the rendered text and the addresses in it, of which there is at least one.
fn addresses(sending: &mut Sending<'_>, text: &Text) -> Result<(String, Vec<String>), Verdict> {
    let key = text.key();
    let shown = sending.required(text)?;
    match Mailbox::parse_list(&shown) {
        Ok(all) if all.is_empty() => Err(Verdict::Never(format!("`{key}` has no address for these alerts"))),
        Ok(all) => Ok((shown, all.into_iter().map(|mailbox| mailbox.address).collect())),
        Err(error) => Err(Verdict::Never(format!("`{key}`: {error}; it reads {shown:?}"))),
    }
}

fn read_smarthost(keys: &mut Keys<'_>, globals: &Globals) -> (String, u16) {
    let smarthost = keys.string("smarthost").or(globals.smtp_smarthost.clone());
    let parts = smarthost.map(|smarthost| {
        let parts = smarthost.rsplit_once(':').and_then(|(host, port)| {
            let port = match port {
                "smtp" => 25,
                "smtps" | "submissions" => IMPLICIT_TLS_PORT,
                "submission" => 587,
                number => number.parse().ok()?,
            };
            let host = if host.is_empty() {
                "localhost"
            } else {
                host.trim_matches(['[', ']'])
            };
            Some((host.to_owned(), port))
        });
        parts.unwrap_or_else(|| {
            keys.error("smarthost takes host:port, such as smtp.example.org:587");
            Default::default()
        })
    });
    keys.require(parts, "smarthost", "smtp_smarthost")
}

fn read_login(keys: &mut Keys<'_>, globals: &Globals) -> Option<Login> {
    let password = keys.secret("auth_password");
    let secret = keys.secret("auth_secret");
    let identity = keys.string("auth_identity");
    let Some(username) = keys
        .string("auth_username")
        .or(globals.smtp_auth_username.clone())
    else {
        if password.is_some() || secret.is_some() || identity.is_some() {
            keys.warn("without `auth_username` there is no login, and the other `auth_` keys have no effect");
        }
        return None;
    };
    Some(Login {
        username,
        identity: identity
            .or(globals.smtp_auth_identity.clone())
            .unwrap_or_default(),
        password: password
            .or(globals.smtp_auth_password.clone())
            .unwrap_or_default(),
        secret: secret.or(globals.smtp_auth_secret.clone()).unwrap_or_default(),
    })
}

fn read_threading(keys: &mut Keys<'_>) -> Option<Threading> {
    let by_date = keys.string("thread_by_date");
    if keys.flag("enabled") != Some(true) {
        return None;
    }
    match by_date.as_deref() {
        Some("none") => return Some(Threading::All),
        Some("daily") | None => {}
        Some(other) => keys.reject(format!("`thread_by_date` takes none or daily, found {other:?}")),
    }
    Some(Threading::Daily)
}

fn read_headers(keys: &mut Keys<'_>, to: &Text, has_threading: bool) -> BTreeMap<String, Text> {
    let mut headers = BTreeMap::new();
    for (name, text) in keys.template_map("headers") {
        let name = canonical(&name);
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':') {
            keys.error(format!("{name:?} can't be the name of a header"));
        }
        if matches!(name.as_str(), "Cc" | "Bcc") && !are_recipients(&text, to) {
            keys.warn(format!(
                "the header {name} adds no recipient; put its addresses into `to` too"
            ));
        }
        match name.as_str() {
            // This header is dropped, because it would show the blind copies to every recipient.
            "Bcc" => continue,
            "Content-Type" | "Content-Transfer-Encoding" | "Mime-Version" => {
                keys.warn(format!(
                    "the header {name} has no effect: it follows from `text` and `html`"
                ));
                continue;
            }
            "References" | "In-Reply-To" if has_threading => {
                keys.reject(format!("`threading` sets the header {name}; keep one of the two"));
            }
            _ => {}
        }
        if headers.insert(name.clone(), text).is_some() {
            keys.reject(format!("the header {name} stands here twice"));
        }
    }
    let subject = || Text::built_in("subject", r#"{{ template "email.default.subject" . }}"#);
    headers.entry("Subject".to_owned()).or_insert_with(subject);
    headers
}

/// Whether all addresses of a header are known to be in `to`. The result is false if the header or `to` is a template,
/// because the addresses are then unknown.
fn are_recipients(header: &Text, to: &Text) -> bool {
    let list = |text: &Text| Mailbox::parse_list(text.literal()?).ok();
    list(header).zip(list(to)).is_some_and(|(named, to)| {
        let to: std::collections::BTreeSet<_> = to.iter().map(|one| &one.address).collect();
        named.iter().all(|one| to.contains(&one.address))
    })
}

/// Normalises the case of a header's name, so that `subject` and `SUBJECT` are one header.
fn canonical(name: &str) -> String {
    let words = name.split('-').map(|word| {
        let (first, rest) = word.split_at(word.ceil_char_boundary(1));
        first.to_ascii_uppercase() + &rest.to_ascii_lowercase()
    });
    words.collect::<Vec<_>>().join("-")
}
