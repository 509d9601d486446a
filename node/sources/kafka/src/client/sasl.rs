//! SASL authentication: PLAIN (RFC 4616) and SCRAM (RFC 5802).

use std::io;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorate_config::{KafkaConfig, SaslMechanism};
use quorate_runtime::off_worker;

use super::connection::{Api, Connection};
use super::wire::{Reader, check, put_text};

const HANDSHAKE: Api = Api(17, 1);
const AUTHENTICATE: Api = Api(36, 0);
/// The iteration counts that are accepted. Fewer would make the password easy to guess from the proof. More would let a
/// broker keep a core busy.
const ITERATIONS: RangeInclusive<u32> = 4_096..=100_000;

type Hash = (hmac::Algorithm, pbkdf2::Algorithm);

pub(super) async fn log_in(connection: &mut Connection, config: &KafkaConfig) -> io::Result<()> {
    let scram = match config.sasl_mechanism {
        SaslMechanism::None => return Ok(()),
        SaslMechanism::Plain => None,
        SaslMechanism::ScramSha256 => Some((hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256)),
        SaslMechanism::ScramSha512 => Some((hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512)),
    };
    let password = tokio::fs::read_to_string(config.sasl_password_file.clone().unwrap_or_default()).await;
    let password = password
        .map_err(|error| io::Error::other(format!("can't read kafka.sasl_password_file: {error}")))?;
    let user = &config.sasl_username;
    let password = password.trim_start_matches('\u{feff}').trim();
    let mut request = Vec::new();
    put_text(&mut request, config.sasl_mechanism.as_str());
    check(Reader(&connection.call(HANDSHAKE, &request).await?.0).i16()?)?;
    let Some(hash) = scram else {
        return say(connection, &format!("\0{user}\0{password}")).await.map(drop);
    };
    let first = format!(
        "n={},r={:032x}",
        user.replace('=', "=3D").replace(',', "=2C"),
        rand::random::<u128>()
    );
    let challenge = say(connection, &format!("n,,{first}")).await?;
    let answer = off_worker(true, || prove(hash, password, &first, &challenge));
    let (proof, expected) =
        answer.ok_or_else(|| io::Error::other("the broker's SCRAM challenge is malformed or weak"))?;
    if say(connection, &proof).await?.split(',').next() == Some(&expected) {
        Ok(())
    } else {
        Err(io::Error::other(
            "the broker can't prove that it knows the password",
        ))
    }
}

async fn say(connection: &mut Connection, text: &str) -> io::Result<String> {
    let request = [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat();
    let (answer, _charge) = connection.call(AUTHENTICATE, &request).await?;
    let mut answer = Reader(&answer);
    check(answer.i16()?)?;
    let _error_message = answer.text()?;
    Ok(String::from_utf8_lossy(answer.bytes(Reader::i32)?).into())
}

/// Returns the client's final SCRAM message, and the response that the broker must send. Returns `None` if the
/// challenge is malformed, has the wrong nonce, or has an iteration count outside of `ITERATIONS`.
fn prove((mac, derivation): Hash, password: &str, first: &str, challenge: &str) -> Option<(String, String)> {
    let mut fields = challenge.split(',');
    let mut field = |name| fields.next()?.strip_prefix(name);
    let nonce = field("r=")?;
    let salt = BASE64.decode(field("s=")?).ok()?;
    let iterations = field("i=")?.parse().ok()?;
    if !nonce.starts_with(first.split_once(",r=")?.1) || !ITERATIONS.contains(&iterations) {
        return None;
    }
    let mut salted = vec![0; mac.digest_algorithm().output_len()];
    pbkdf2::derive(
        derivation,
        NonZeroU32::new(iterations)?,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(mac, key), text.as_bytes())
            .as_ref()
            .to_vec()
    };
    let last = format!("c=biws,r={nonce}");
    let all = format!("{first},{challenge},{last}");
    let key = sign(&salted, "Client Key");
    let signature = sign(digest::digest(mac.digest_algorithm(), &key).as_ref(), &all);
    let proof: Vec<u8> = key
        .iter()
        .zip(signature)
        .map(|(key, signature)| key ^ signature)
        .collect();
    let of_broker = sign(&sign(&salted, "Server Key"), &all);
    Some((
        format!("{last},p={}", BASE64.encode(proof)),
        format!("v={}", BASE64.encode(of_broker)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677() {
        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let answer = |challenge: &str| {
            prove(
                (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
                "pencil",
                "n=user,r=rOprNGfwEbeRWgbNEkqO",
                challenge,
            )
        };
        let (proof, expected) = answer(challenge).unwrap();
        assert!(
            proof.ends_with("$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{proof}"
        );
        assert_eq!(expected, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        for (right, wrong) in [("4096", "1"), ("4096", "4096000"), ("r=r", "r=x")] {
            assert_eq!(answer(&challenge.replace(right, wrong)), None);
        }
    }
}
