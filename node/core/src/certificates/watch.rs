//! Watches a set of related certificate files and reloads the TLS configuration built from them when they change.

use std::path::PathBuf;

use crate::certificates::CertificateError;
use crate::certificates::reminder::CertificateExpiration;
use crate::config::tls::ConfiguredFile;

/// A TLS configuration that is built from a set of files. Its parts are shared with the ports that use it.
pub(super) trait ReloadableTls: Sized {
    /// Builds the TLS configuration from the contents of the files. `contents` is in the same order as `files`.
    fn read(files: &[ConfiguredFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError>;

    /// Replaces this configuration with a newer one.
    fn replace(&mut self, newer: Self);

    /// Returns when the certificates in this TLS configuration expire.
    fn expirations(&self) -> &[CertificateExpiration];
}

/// The result of checking the files.
pub(super) enum ReloadResult {
    /// There is no change to apply or report.
    None,
    /// The new contents are in use. The string lists the configuration keys of the files.
    Applied(String),
    /// The new contents cannot be used. The same contents are reported only once.
    Rejected(CertificateError),
}

/// A set of watched certificate files, and the TLS configuration that was built from them.
pub(super) struct WatchedFiles<T> {
    files: Vec<(&'static str, PathBuf)>,
    current: T,
    in_use: Vec<Vec<u8>>,
    // Whether the file contents from the last check (`seen`) were already reported as unusable.
    reported: bool,
    // The contents at the last check.
    seen: Option<Vec<Vec<u8>>>,
}

impl<T: ReloadableTls> WatchedFiles<T> {
    pub(super) fn start(files: &[ConfiguredFile<'_>]) -> Result<Self, CertificateError> {
        let contents = read_files(files)?;
        Ok(Self {
            files: files
                .iter()
                .map(|file| (file.key, file.path.to_owned()))
                .collect(),
            current: T::read(files, &contents)?,
            in_use: contents.clone(),
            reported: false,
            seen: Some(contents),
        })
    }

    pub(super) fn current(&self) -> &T {
        &self.current
    }

    /// Returns the latest contents of the certificate file if they differ from the certificate in use.
    pub(super) fn pending_certificate(&self) -> Option<&Vec<u8>> {
        let seen = self.seen.as_ref()?.first();
        seen.filter(|_| seen != self.in_use.first())
    }

    /// Reads the files and applies any change. The files may be replaced one at a time, so new contents are applied
    /// only after two consecutive calls have read the same contents. `check` must also accept them. Rejected contents
    /// are checked again on each call, because a certificate may become valid later.
    pub(super) fn reload_if_changed(
        &mut self,
        check: impl FnOnce(&T, &[Vec<u8>]) -> Result<(), String>,
    ) -> ReloadResult {
        let files: Vec<ConfiguredFile<'_>> = self
            .files
            .iter()
            .map(|(key, path)| ConfiguredFile { key, path })
            .collect();
        let (found, error) = match read_files(&files) {
            Ok(contents) => (Some(contents), None),
            Err(error) => (None, Some(error)),
        };
        if found != self.seen {
            (self.seen, self.reported) = (found, false);
            return ReloadResult::None;
        }
        let read = match (found, error) {
            (Some(contents), _) if contents == self.in_use => return ReloadResult::None,
            (Some(contents), _) => T::read(&files, &contents).and_then(|newer| {
                check(&newer, &contents).map_err(|reason| CertificateError::untrusted(&files, reason))?;
                Ok((newer, contents))
            }),
            (None, Some(error)) => Err(error),
            (None, None) => return ReloadResult::None,
        };
        match read {
            Ok((newer, contents)) => {
                self.current.replace(newer);
                self.in_use = contents;
                let names: Vec<&str> = files.iter().map(|file| file.key).collect();
                ReloadResult::Applied(names.join(", "))
            }
            Err(_) if self.reported => ReloadResult::None,
            Err(error) => {
                self.reported = true;
                ReloadResult::Rejected(error)
            }
        }
    }
}

fn read_files(files: &[ConfiguredFile<'_>]) -> Result<Vec<Vec<u8>>, CertificateError> {
    let read = |file: &ConfiguredFile<'_>| {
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
    struct NonEmptyFile(Vec<u8>);

    impl ReloadableTls for NonEmptyFile {
        fn read(files: &[ConfiguredFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError> {
            if contents[0].is_empty() {
                Err(CertificateError::Pair {
                    key: files[0].key,
                    path: files[0].path.to_owned(),
                    reason: String::new(),
                })
            } else {
                Ok(Self(contents[0].clone()))
            }
        }

        fn replace(&mut self, newer: Self) {
            *self = newer;
        }

        fn expirations(&self) -> &[CertificateExpiration] {
            &[]
        }
    }

    fn watch_file(path: &Path) -> WatchedFiles<NonEmptyFile> {
        WatchedFiles::start(&[ConfiguredFile { key: "k", path }]).unwrap()
    }

    /// Checks the files twice, because a change applies only after two checks have found the same contents.
    fn reload_twice(watched: &mut WatchedFiles<NonEmptyFile>) -> (ReloadResult, String) {
        assert!(matches!(
            watched.reload_if_changed(|_, _| Ok(())),
            ReloadResult::None
        ));
        let change = watched.reload_if_changed(|_, _| Ok(()));
        let text = String::from_utf8(watched.current().0.clone()).unwrap();
        (change, text)
    }

    #[test]
    fn reloads_valid_file_reports_broken_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("certificate");
        std::fs::write(&path, "a").unwrap();
        let mut watched = watch_file(&path);
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::None, text) if text == "a"));

        std::fs::write(dir.path().join("new"), "b").unwrap();
        std::fs::rename(dir.path().join("new"), &path).unwrap();
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::Applied(_), text) if text == "b"));

        std::fs::write(&path, "").unwrap();
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::Rejected(_), text) if text == "b"));
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::None, text) if text == "b"));

        std::fs::remove_file(&path).unwrap();
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::Rejected(_), text) if text == "b"));
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::None, _)));

        std::fs::write(&path, "c").unwrap();
        assert!(matches!(reload_twice(&mut watched), (ReloadResult::Applied(_), text) if text == "c"));
    }

    #[test]
    fn applies_rejected_certificate_once_valid() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("certificate");
        std::fs::write(&path, "a").unwrap();
        let mut watched = watch_file(&path);
        std::fs::write(&path, "b").unwrap();

        let changes = [(); 3].map(|()| watched.reload_if_changed(|_, _| Err("not valid yet".to_owned())));

        assert!(matches!(
            changes,
            [ReloadResult::None, ReloadResult::Rejected(_), ReloadResult::None]
        ));
        assert_eq!(watched.pending_certificate().unwrap(), b"b");
        assert!(matches!(
            watched.reload_if_changed(|_, _| Ok(())),
            ReloadResult::Applied(_)
        ));
        assert_eq!(watched.pending_certificate(), None);
    }
}
