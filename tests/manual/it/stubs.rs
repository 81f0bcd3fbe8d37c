//! Signatures of the other crates that examples use. sqlx and reqwest would lengthen the workspace's build, so only
//! `.ci/tutorial` and `tests/etcd-client` compile their examples against the real ones.

#![allow(dead_code, reason = "nothing calls the examples")]

/// Stands for a value that an example takes for granted.
pub fn any<T>() -> T {
    unreachable!("the examples are only compiled")
}

pub mod reqwest {
    use std::time::Duration;

    use super::any;

    pub type Result<T> = std::result::Result<T, Error>;

    #[derive(Debug)]
    pub struct Error;
    pub struct Client;
    pub struct ClientBuilder;
    pub struct RequestBuilder;
    pub struct Response;

    impl Error {
        pub fn is_connect(&self) -> bool {
            any()
        }
    }

    impl std::fmt::Display for Error {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            any()
        }
    }

    impl std::error::Error for Error {}

    impl Client {
        pub fn builder() -> ClientBuilder {
            any()
        }

        pub fn post(&self, _: &str) -> RequestBuilder {
            any()
        }

        pub fn put(&self, _: &str) -> RequestBuilder {
            any()
        }
    }

    impl ClientBuilder {
        pub fn timeout(self, _: Duration) -> Self {
            any()
        }

        pub fn build(self) -> Result<Client> {
            any()
        }
    }

    impl RequestBuilder {
        pub fn body(self, _: &'static str) -> Self {
            any()
        }

        pub async fn send(self) -> Result<Response> {
            any()
        }
    }

    impl Response {
        pub fn error_for_status(self) -> Result<Self> {
            any()
        }

        pub async fn text(self) -> Result<String> {
            any()
        }
    }
}

pub mod sqlx {
    use super::any;

    pub type Result<T> = std::io::Result<T>;
    pub type Pooled = Box<PgConnection>;

    #[derive(Clone)]
    pub struct PgPool;
    pub struct PgConnection;
    pub struct Query;
    pub struct QueryResult;

    pub trait Connection: Sized {
        async fn connect(_: &str) -> Result<Self> {
            any()
        }
    }

    impl Connection for PgConnection {}

    impl PgConnection {
        pub async fn commit(self) -> Result<()> {
            any()
        }
    }

    impl PgPool {
        pub fn connect_lazy(_: &str) -> Result<Self> {
            any()
        }

        pub async fn acquire(&self) -> Result<Pooled> {
            any()
        }

        pub async fn begin(&self) -> Result<Pooled> {
            any()
        }
    }

    impl Query {
        pub fn bind<T>(self, _: T) -> Self {
            any()
        }

        pub async fn execute(self, _: &mut PgConnection) -> Result<QueryResult> {
            any()
        }

        pub async fn fetch_one<T>(self, _: &mut PgConnection) -> Result<T> {
            any()
        }
    }

    impl QueryResult {
        pub fn rows_affected(&self) -> u64 {
            any()
        }
    }

    pub fn raw_sql(_: &'static str) -> Query {
        any()
    }

    pub fn query(_: &'static str) -> Query {
        any()
    }

    pub fn query_scalar(_: &'static str) -> Query {
        any()
    }
}

/// The reader's operator, whose `run` takes a client and sometimes an external system.
pub mod my_operator {
    pub async fn run(_: kube::Client) {}

    pub async fn run_with_cloud(_: kube::Client, _: anatomy::HttpService) {}
}
