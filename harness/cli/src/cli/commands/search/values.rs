//! The values of options that have several parts. The table `[search]` has the same texts.

use std::fmt;
use std::num::NonZero;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// `NAME=VALUE`, such as a host with its command.
#[derive(Clone, Debug)]
pub struct Pair {
    pub name: String,
    pub value: String,
}

/// `NAME:KEY=VALUE`.
#[derive(Clone, Debug)]
pub struct ServerSetting {
    pub host: String,
    pub setting: Pair,
}

/// `PORT=NAME:PORT`.
#[derive(Clone, Debug)]
pub struct Publication {
    pub port: NonZero<u16>,
    pub host: String,
    pub target: u16,
}

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text
            .split_once('=')
            .filter(|(name, _)| !name.trim().is_empty() && !text.contains('\0'));
        let (name, value) = parts.ok_or("expected a name, `=` and its value")?;
        Ok(Pair { name: name.trim().to_owned(), value: value.to_owned() })
    }
}

impl FromStr for ServerSetting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts =
            text.split_once(':').and_then(|(host, rest)| Some((host, rest.parse::<Pair>().ok()?)));
        let (host, setting) = parts.ok_or("expected, for example, cache:appendonly=no")?;
        let is_name =
            setting.name.bytes().all(|it| it.is_ascii_alphanumeric() || b"_.-".contains(&it));
        if !is_name || setting.value.contains(['\n', '\r']) {
            return Err(format!(
                "{:?} is not the name of a setting, or its value has several lines",
                setting.name
            ));
        }
        Ok(ServerSetting { host: host.trim().to_owned(), setting })
    }
}

impl FromStr for Publication {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |Pair { name, value }| {
            let (host, target) = value.rsplit_once(':')?;
            Some(Publication {
                port: name.parse().ok()?,
                host: host.to_owned(),
                target: target.parse().ok()?,
            })
        };
        text.parse().ok().and_then(parse).ok_or("expected, for example, 8080=api:80".to_owned())
    }
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl fmt::Display for ServerSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.setting)
    }
}

impl fmt::Display for Publication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}:{}", self.port, self.host, self.target)
    }
}

macro_rules! stored_as_text {
    ($($name:ident),+) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
            }
        }
    )+};
}

stored_as_text!(Pair, ServerSetting, Publication);
