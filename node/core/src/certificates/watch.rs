//! Watches a set of related certificate files and reloads the TLS configuration built from them when they change.

use std::path::PathBuf;

use crate::certificates::CertificateError;
use crate::certificates::reminder::End;
use crate::config::tls::NamedFile;

/// What is made of a set of files. Its parts are shared with those who use it.
pub(super) trait Side: Sized {
    /// Reads the contents of the files, in the order of the configuration.
    fn read(files: &[NamedFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError>;

    /// Takes over what a newer one has.
    fn replace(&mut self, newer: Self);

    /// When its certificates end.
    fn ends(&self) -> &[End];
}

/// The result of a look at the files.
pub(super) enum Change {
    /// There is nothing new.
    None,
    /// The new contents are in use; these are their files.
    Applied(String),
    /// They cannot be used; told once.
    Refused(CertificateError),
}

/// Files that are used together.
pub(super) struct Watched<T> {
    files: Vec<(&'static str, PathBuf)>,
    current: T,
    // What is in use or was refused; nothing is done about it again.
    settled: Option<Vec<Vec<u8>>>,
    // What the last look found.
    seen: Option<Vec<Vec<u8>>>,
}

impl<T: Side> Watched<T> {
    pub(super) fn start(files: &[NamedFile<'_>]) -> Result<Self, CertificateError> {
        let contents = contents(files)?;
        Ok(Self {
            files: files
                .iter()
                .map(|file| (file.key, file.path.to_owned()))
                .collect(),
            current: T::read(files, &contents)?,
            settled: Some(contents.clone()),
            seen: Some(contents),
        })
    }

    pub(super) fn current(&self) -> &T {
        &self.current
    }

    /// Looks at the files. They may be in the middle of being replaced, one after the other: a change counts once two
    /// looks have found the same.
    pub(super) fn look(&mut self) -> Change {
        let files: Vec<NamedFile<'_>> = self
            .files
            .iter()
            .map(|(key, path)| NamedFile { key, path })
            .collect();
        let (found, error) = match contents(&files) {
            Ok(contents) => (Some(contents), None),
            Err(error) => (None, Some(error)),
        };
        if found != self.seen {
            self.seen = found;
            return Change::None;
        }
        if found == self.settled {
            return Change::None;
        }
        let read = match (&found, error) {
            (Some(contents), _) => T::read(&files, contents),
            (None, Some(error)) => Err(error),
            (None, None) => return Change::None,
        };
        let change = match read {
            Ok(newer) => {
                self.current.replace(newer);
                let names: Vec<&str> = files.iter().map(|file| file.key).collect();
                Change::Applied(names.join(", "))
            }
            Err(error) => Change::Refused(error),
        };
        self.settled = found;
        change
    }
}

fn contents(files: &[NamedFile<'_>]) -> Result<Vec<Vec<u8>>, CertificateError> {
    let read = |file: &NamedFile<'_>| {
        std::fs::read(file.path).map_err(|source| CertificateError::Read {
            key: file.key,
            path: file.path.to_owned(),
            source,
        })
    };
    files.iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// A file that must not be empty.
    struct Text(Vec<u8>);

    impl Side for Text {
        fn read(files: &[NamedFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError> {
            match contents[0].is_empty() {
                false => Ok(Self(contents[0].clone())),
                true => Err(CertificateError::Pair {
                    key: files[0].key,
                    path: files[0].path.to_owned(),
                    why: String::new(),
                }),
            }
        }

        fn replace(&mut self, newer: Self) {
            *self = newer;
        }

        fn ends(&self) -> &[End] {
            &[]
        }
    }

    fn watched(path: &Path) -> Watched<Text> {
        Watched::start(&[NamedFile { key: "k", path }]).unwrap()
    }

    /// Looks twice, as a change needs.
    fn look(watched: &mut Watched<Text>) -> (Change, String) {
        assert!(matches!(watched.look(), Change::None));
        let change = watched.look();
        let text = String::from_utf8(watched.current().0.clone()).unwrap();
        (change, text)
    }

    #[test]
    fn a_new_file_is_used_and_a_broken_one_is_told_once_and_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("certificate");
        std::fs::write(&path, "a").unwrap();
        let mut watched = watched(&path);
        assert!(matches!(look(&mut watched), (Change::None, text) if text == "a"));

        std::fs::write(dir.path().join("new"), "b").unwrap();
        std::fs::rename(dir.path().join("new"), &path).unwrap();
        assert!(matches!(look(&mut watched), (Change::Applied(_), text) if text == "b"));

        std::fs::write(&path, "").unwrap();
        assert!(matches!(look(&mut watched), (Change::Refused(_), text) if text == "b"));
        assert!(matches!(look(&mut watched), (Change::None, text) if text == "b"));

        std::fs::remove_file(&path).unwrap();
        assert!(matches!(look(&mut watched), (Change::Refused(_), text) if text == "b"));
        assert!(matches!(look(&mut watched), (Change::None, _)));

        std::fs::write(&path, "b").unwrap();
        assert!(matches!(look(&mut watched), (Change::Applied(_), text) if text == "b"));
    }
}
