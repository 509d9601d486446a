//! Sends mail.

use std::path::Path;
use std::time::Duration;

use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailboxes, MultiPart, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use quorate_alerting::notify::{Mail, Verdict};

/// Sends one mail.
pub(crate) async fn send(mail: Mail, folder: &Path, timeout: Duration) -> Verdict {
    let message = match message(&mail) {
        Ok(message) => message,
        Err(why) => return Verdict::Never(why),
    };
    let transport = match transport(&mail, folder, timeout) {
        Ok(transport) => transport,
        Err(why) => return Verdict::Later(why),
    };
    match transport.send(message).await {
        Ok(_) => Verdict::Delivered,
        Err(error) if error.is_permanent() => Verdict::Never(error.to_string()),
        Err(error) => {
            let cause = std::error::Error::source(&error).map(ToString::to_string);
            Verdict::Later(format!("{error} {}", cause.unwrap_or_default()))
        }
    }
}

fn message(mail: &Mail) -> Result<Message, String> {
    let boxes = |what: &str, text: &str| -> Result<Mailboxes, String> {
        text.parse()
            .map_err(|error| format!("`{what}` is no list of mail addresses: {error}"))
    };
    let mut builder = Message::builder().message_id(Some(mail.message_id.clone()));
    for from in boxes("from", &mail.from)? {
        builder = builder.from(from);
    }
    for to in boxes("to", &mail.to)? {
        builder = builder.to(to);
    }
    for (name, value) in &mail.headers {
        if matches!(name.as_str(), "From" | "To" | "Message-Id") {
            continue;
        }
        let header = HeaderName::new_from_ascii(name.clone());
        let header = header.map_err(|_| format!("the header {name:?} can't be sent"))?;
        // A line break would begin another header.
        builder = builder.raw_header(HeaderValue::new(header, value.replace(['\r', '\n'], " ")));
    }
    let html = || SinglePart::html(mail.html.clone());
    let text = || SinglePart::plain(mail.text.clone());
    let built = match (mail.text.is_empty(), mail.html.is_empty()) {
        (false, false) => builder.multipart(MultiPart::alternative().singlepart(text()).singlepart(html())),
        (true, false) => builder.singlepart(html()),
        _ => builder.header(ContentType::TEXT_PLAIN).body(mail.text.clone()),
    };
    built.map_err(|error| error.to_string())
}

fn transport(
    mail: &Mail,
    folder: &Path,
    timeout: Duration,
) -> Result<AsyncSmtpTransport<Tokio1Executor>, String> {
    let address = mail.smarthost.rsplit_once(':');
    let address = address.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = address.ok_or("smarthost takes host:port")?;
    let host = host.trim_matches(['[', ']']);
    let tls = match (mail.implicit_tls, mail.require_tls) {
        (true, _) => Tls::Wrapper(tls(mail, host, folder)?),
        (false, true) => Tls::Required(tls(mail, host, folder)?),
        (false, false) => Tls::None,
    };
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
        .port(port)
        .tls(tls)
        .hello_name(ClientId::Domain(mail.hello.clone()))
        .timeout(Some(timeout));
    if let Some((user, password)) = &mail.login {
        transport = transport.credentials(Credentials::new(user.clone(), password.clone()));
    }
    Ok(transport.build())
}

fn tls(mail: &Mail, host: &str, folder: &Path) -> Result<TlsParameters, String> {
    let config = &mail.tls_config;
    let name = config.server_name.as_deref().filter(|name| !name.is_empty());
    let mut tls = TlsParameters::builder(name.unwrap_or(host).to_owned());
    let authorities = match (&config.ca, &config.ca_file) {
        (Some(inline), _) => Some(inline.as_bytes().to_vec()),
        (None, Some(file)) => {
            let path = folder.join(file);
            let read = std::fs::read(&path);
            Some(read.map_err(|error| format!("can't read {}: {error}", path.display()))?)
        }
        (None, None) => None,
    };
    if let Some(pem) = authorities {
        let authority = Certificate::from_pem(&pem).map_err(|error| format!("tls_config: {error}"))?;
        tls = tls.add_root_certificate(authority);
    }
    if config.insecure_skip_verify == Some(true) {
        tls = tls.dangerous_accept_invalid_certs(true);
    }
    tls.build_rustls().map_err(|error| format!("tls_config: {error}"))
}
