//! The tokens and users that `credentials_dir` declares. They aren't stored in any Raft log, so they work without a
//! quorum, and stop working when their files are removed.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorate_api::{Scope, User};

use super::Users;
use crate::passwords::{PASSWORD_BYTES, hash_password};
use crate::token::{TokenHash, hash_secret};

/// How often the directory is read.
pub(super) const READ_INTERVAL: Duration = Duration::from_secs(2);
/// The minimum length of a token. Tokens must be long, because only a fast hash of them is kept, and attempts aren't
/// throttled.
const MIN_TOKEN_BYTES: usize = 16;
const MAX_CREDENTIALS: usize = 1_000;
const MAX_FILE_BYTES: u64 = 16 << 10;
const FILES: [&str; 4] = ["token", "username", "password", "roles"];

/// The texts of [`FILES`] in one subdirectory, or why they can't be read.
type Entries = Result<[Option<String>; FILES.len()], String>;

/// A snapshot of the declared credentials.
#[derive(Default)]
pub(super) struct Declared {
    /// The name and the roles of each token.
    pub tokens: HashMap<TokenHash, (String, Vec<Scope>)>,
    pub users: Users,
    /// The error of each invalid subdirectory, keyed by the subdirectory's name. An invalid subdirectory declares
    /// nothing.
    pub errors: BTreeMap<String, String>,
}

/// Reads the directory repeatedly, and detects changes.
pub(super) struct Directory {
    path: PathBuf,
    read: Option<BTreeMap<String, Entries>>,
    /// The hash of each password. Hashes are reused because hashing is slow, and because a new hash would invalidate
    /// the cached password checks of all clients.
    hashes: HashMap<String, String>,
}

impl Directory {
    pub(super) fn new(path: PathBuf) -> Directory {
        Directory {
            path,
            read: None,
            hashes: HashMap::new(),
        }
    }

    /// Reads the credentials, and blocks meanwhile. Returns `None` if they haven't changed since the last call.
    pub(super) fn read(&mut self) -> io::Result<Option<Declared>> {
        let mut all = BTreeMap::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            // Hidden entries are skipped, because the kubelet keeps the versions of a volume in hidden directories.
            if !name.starts_with('.') {
                all.insert(name, entries(&entry.path()));
            }
            if all.len() > MAX_CREDENTIALS {
                return Err(io::Error::other(format!(
                    "it has more than {MAX_CREDENTIALS} entries"
                )));
            }
        }
        if self.read.as_ref() == Some(&all) {
            return Ok(None);
        }
        let mut declared = Declared::default();
        let known = std::mem::take(&mut self.hashes);
        for (name, entries) in &all {
            let hash = |password: &str| {
                let hash = known
                    .get(password)
                    .cloned()
                    .unwrap_or_else(|| hash_password(password));
                self.hashes.insert(password.to_owned(), hash.clone());
                hash
            };
            if let Err(why) = declared.add(name, entries, hash) {
                declared.errors.insert(name.clone(), why);
            }
        }
        self.read = Some(all);
        Ok(Some(declared))
    }
}

fn entries(directory: &Path) -> Entries {
    if !directory.is_dir() {
        return Err("it is no directory".into());
    }
    let mut texts = [const { None }; FILES.len()];
    for (name, text) in FILES.into_iter().zip(&mut texts) {
        let path = directory.join(name);
        let read = fs::metadata(&path).and_then(|found| {
            if !found.is_file() || found.len() > MAX_FILE_BYTES {
                return Err(io::Error::other(format!(
                    "expected a file of at most {MAX_FILE_BYTES} bytes"
                )));
            }
            fs::read_to_string(&path)
        });
        match read {
            Ok(read) => *text = Some(read.trim_start_matches('\u{feff}').trim().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("can't read `{name}`: {error}")),
        }
    }
    Ok(texts)
}

impl Declared {
    /// Adds the credentials of one subdirectory. No error quotes a token or a password.
    fn add(
        &mut self,
        name: &str,
        entries: &Entries,
        hash: impl FnOnce(&str) -> String,
    ) -> Result<(), String> {
        let [token, user, password, roles] = entries.as_ref()?;
        let roles = roles.iter().flat_map(|roles| roles.split([',', '\n']));
        let roles = roles.map(str::trim).filter(|role| !role.is_empty());
        let scopes: Vec<Scope> = roles.map(str::parse).collect::<Result<_, _>>()?;
        if scopes.is_empty() {
            return Err("expected a file `roles`, with roles such as read@default,write@default".into());
        }
        match (token, user, password) {
            (Some(token), None, None) => {
                if token.len() < MIN_TOKEN_BYTES || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
                    return Err(format!(
                        "a token has at least {MIN_TOKEN_BYTES} characters of ASCII, without spaces"
                    ));
                }
                if let Some((other, _)) = self.tokens.get(&hash_secret(token)) {
                    return Err(format!("{other} has the same token"));
                }
                self.tokens.insert(hash_secret(token), (name.to_owned(), scopes));
            }
            (None, Some(user), Some(password)) => {
                if user.is_empty() || user.contains(|found: char| found == ':' || found.is_control()) {
                    return Err("expected a `username` without colons and control characters".into());
                }
                if !PASSWORD_BYTES.contains(&password.len()) {
                    let (least, most) = PASSWORD_BYTES.into_inner();
                    return Err(format!("a password has {least} to {most} bytes"));
                }
                if self.users.contains_key(user) {
                    return Err(format!("another directory declares the user {user} too"));
                }
                let declared = User {
                    name: user.clone(),
                    scopes,
                    created_ms: 0,
                };
                self.users.insert(user.clone(), (declared, hash(password)));
            }
            _ => return Err("expected either a file `token`, or the files `username` and `password`".into()),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "0123456789abcdef";

    fn declare(root: &Path, name: &str, files: &[(&str, &str)]) {
        fs::create_dir_all(root.join(name)).unwrap();
        for (file, text) in files {
            fs::write(root.join(name).join(file), text).unwrap();
        }
    }

    #[test]
    fn a_mistake_is_named_and_spares_the_other_credentials() {
        let root = tempfile::tempdir().unwrap();
        let roles = ("roles", "read@a, write@b\r\n");
        let token = ("token", TOKEN);
        declare(
            root.path(),
            "agent",
            &[roles, ("token", &format!("\u{feff}{TOKEN}\n"))],
        );
        declare(root.path(), "..data", &[]);
        let wrong = [
            ("both", vec![roles, token, ("username", "ann")], "either"),
            ("copy", vec![roles, token], "agent has the same token"),
            ("no-roles", vec![token], "`roles`"),
            ("role", vec![token, ("roles", "raed@a")], "raed@a"),
            ("short", vec![roles, ("token", &TOKEN[1..])], "at least 16"),
            (
                "weak",
                vec![roles, ("username", "ann"), ("password", "abc")],
                "8 to",
            ),
        ];
        for (name, files, _) in &wrong {
            declare(root.path(), name, files);
        }
        let mut directory = Directory::new(root.path().into());
        let declared = directory.read().unwrap().unwrap();
        let (name, scopes) = &declared.tokens[&hash_secret(TOKEN)];
        assert_eq!((&**name, scopes.len(), declared.errors.len()), ("agent", 2, 6));
        for (name, _, why) in wrong {
            assert!(
                declared.errors[name].contains(why),
                "{name}: {:?}",
                declared.errors
            );
        }
        assert!(directory.read().unwrap().is_none());
    }

    #[test]
    fn the_directory_may_have_1000_entries() {
        let root = tempfile::tempdir().unwrap();
        let add = |at: usize| {
            let token = format!("{TOKEN}{at}");
            declare(
                root.path(),
                &at.to_string(),
                &[("roles", "read@a"), ("token", &token)],
            );
        };
        (0..MAX_CREDENTIALS).for_each(add);
        let mut directory = Directory::new(root.path().into());
        assert_eq!(directory.read().unwrap().unwrap().tokens.len(), MAX_CREDENTIALS);
        add(MAX_CREDENTIALS);
        assert!(
            directory
                .read()
                .is_err_and(|error| error.to_string().contains("1000"))
        );
    }
}
