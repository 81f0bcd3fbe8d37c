//! Runs an unchanged Linux program as a child process in virtual time.
