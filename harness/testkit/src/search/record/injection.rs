//! Faults, and the moments at which they are injected.
//!
//! A moment is a request of the tested program, a watch event for it or a write of a user, with its number among equal
//! ones. Until the first fault, a run repeats the run without faults, so every moment occurs again.
//!
//! This file uses nothing else of the crate, because the fuzz target compiles it alone.

use std::fmt;
use std::str::FromStr;

/// The beginning of the verb of a user's write, as in `USER-DELETE`.
pub const USER: &str = "USER-";

/// Encodes spaces and invisible characters as a URL does. The names of roles and bindings can have them.
pub(crate) fn one_word(name: &str) -> String {
    let is_direction = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut word = String::with_capacity(name.len());
    for c in name.chars() {
        match c.is_whitespace() || c.is_control() || is_direction(c) {
            true => word.extend(c.to_string().bytes().map(|byte| format!("%{byte:02X}"))),
            false => word.push(c),
        }
    }
    word
}

/// A request, a watch event, or a write of a user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The program whose moments `number` counts, if a test has several. Otherwise it counts those of all.
    pub program: Option<String>,
    /// The HTTP method, or the type of the watch event, for example `PATCH` or `MODIFIED`.
    pub verb: String,
    /// The resource, the namespace if there is one, and the name, for example `configmaps/default/a`. A
    /// space is written `%20`, as in the path of a request.
    pub object: String,
    /// Its number among moments with the same verb and object, from 1.
    pub number: usize,
}

impl Moment {
    /// Returns it without its program.
    pub(crate) fn bare(&self) -> Moment {
        Moment { program: None, ..self.clone() }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.program.iter().try_for_each(|program| write!(f, "{program}:"))?;
        write!(f, "{} {}", self.verb, self.object)?;
        // A final comma would be taken for a separator.
        let needs_number =
            self.number > 1 || self.object.contains('#') || self.object.ends_with(',');
        if needs_number { write!(f, "#{}", self.number) } else { Ok(()) }
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("expected a moment such as `POST configmaps/default/a`, found {text:?}");
        let named = text.split_once(':').filter(|(program, _)| !program.contains(' '));
        let (program, rest) =
            named.map_or((None, text), |(it, rest)| (Some(it), rest.trim_start()));
        let (verb, rest) = rest.split_once(' ').ok_or_else(wrong)?;
        let (object, number) = match rest.rsplit_once('#') {
            Some((object, number)) => (object, number.parse().map_err(|_| wrong())?),
            None => (rest, 1),
        };
        // A comma is missing before the next injection.
        let has_next = object.split_whitespace().skip(1).any(|word| word.contains('@'));
        if verb.is_empty()
            || program == Some("")
            || object.is_empty()
            || object.trim() != object
            || has_next
            || number == 0
        {
            return Err(wrong());
        }
        let (program, object) = (program.map(str::to_owned), one_word(object));
        Ok(Moment { program, verb: verb.to_owned(), object, number })
    }
}

macro_rules! faults {
    ($($(#[doc = $line:literal])* $fault:ident $name:literal $(or $other:literal)? $sentence:literal,)*) => {
        /// A fault of the cluster or of the tested program.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Fault {
            $($(#[doc = $line])* $fault,)*
        }

        impl Fault {
            /// [`Fault::ALL`], followed by the changes.
            pub const KNOWN: &[Fault] = &[$(Fault::$fault,)*];

            /// Returns the name for schedules.
            pub fn name(self) -> &'static str {
                match self {
                    $(Fault::$fault => $name,)*
                }
            }

            /// Returns its name, and then the other one that a user can type.
            pub fn names(self) -> &'static [&'static str] {
                match self {
                    $(Fault::$fault => &[$name, $($other)?],)*
                }
            }

            /// Returns its effect, in sentences of Markdown.
            pub fn description(self) -> &'static str {
                match self {
                    $(Fault::$fault => concat!($($line),*).trim(),)*
                }
            }

            fn sentence(self) -> &'static str {
                match self {
                    $(Fault::$fault => $sentence,)*
                }
            }
        }
    };
}

// The doc comments are the descriptions in the manual. `or` gives the name of the same fault in scenarios.
// A sentence has the placeholders of `Injection::fill`.
faults! {
    /// The program is killed after a write takes effect, but before it gets the response. It restarts after 1 s.
    Kill "kill" "the program is killed {after} {}",
    /// A write takes effect, but the connection closes before the response arrives.
    LostAnswer "lost-answer" "the response to {} is lost",
    /// Another client changes the object before a write that depends on its version or its finalizers.
    Conflict "conflict" "another client changes the object before {}",
    /// The request fails with status 500 and has no effect, as when etcd times out.
    ServerError "server-error" "the server responds to {} with an error",
    /// The apiserver restarts after a write, and the response is lost. It is back after 5 s.
    ApiserverRestart "apiserver-restart" or "restart-apiservers"
        "the apiserver restarts {after} {}",
    /// The program cannot reach any server for 2 min, starting with the response to a write.
    Partition "partition" "the program is partitioned from all servers for 2 min{from} {}",
    /// The network drops the program's connections without a reset, starting with the response to a write. New
    /// connections work.
    DroppedConnections "dropped-connections" or "drop-connections"
        "the network drops the program's connections without a reset {after} {}",
    /// The program is paused for 1 min after a write takes effect.
    Pause "pause" "the program is paused for 1 min{from} {}",
    /// A second replica runs for 1 min, as during a rolling update. Skipped if the test has several replicas.
    SecondReplica "second-replica" "a second replica of the program runs for 1 min{from} {}",
    /// After the program renews a lease, its machine's clock is 1 min behind for 1 min.
    SlowClock "slow-clock" or "clock-skew"
        "the program's clock is 1 min behind for 1 min{from} {}",
    /// The program cannot renew its lease for 1 min, but all other requests work.
    ExpiredLease "expired-lease" "the program cannot renew its lease for 1 min, beginning with {}",
    /// The watch connection closes before the event.
    ClosedWatch "closed-watch" "the watch closes before {}",
    /// This and later events arrive 30 s late, so the program sees stale objects.
    DelayedWatch "delayed-watch" "the watch delivers {} 30 s late",
    /// The watch ends with status 410 before the event, so the program must relist.
    ExpiredWatch "expired-watch" "the watch expires (status 410) before {}",
    /// The apiserver's cache stops at the event for 1 min, and the program restarts after 10 s. It then gets old
    /// objects if it lists with `resourceVersion=0`.
    StaleCache "stale-cache"
        "the apiserver's cache stops at {} for 1 min, and the program restarts 10 s later",
    /// The request fails with status 429 and `Retry-After`, and has no effect.
    TooManyRequests "too-many-requests" "the server responds to {} with 429 (too many requests)",
    /// The request fails with status 503 and has no effect.
    Unavailable "unavailable" "the server responds to {} with 503 (unavailable)",
    /// The request fails with status 504 and has no effect.
    Timeout "timeout" "the server responds to {} with 504 (timeout)",
    /// The request fails with status 401, as when a token has just expired.
    Unauthorized "unauthorized" "the server responds to {} with 401 (unauthorized)",
    /// The request fails with status 403, as when an upgrade is replacing a role.
    Forbidden "forbidden" "the server responds to {} with 403 (forbidden)",
    /// A write takes effect, but the response has status 500.
    ErrorAfterWrite "error-after-write" "{} takes effect, but the server responds with an error",
    /// A write takes effect, but the response has status 504, which makes many clients retry.
    TimeoutAfterWrite "timeout-after-write" "{} takes effect, but the server responds with 504 (timeout)",
    /// All requests for one resource, or to one external system, fail for 1 min with status 500.
    ResourceOutage "resource-outage" "all requests for the resource fail for 1 min, beginning with {}",
    /// All requests to one API group fail for 1 min with status 503.
    GroupOutage "group-outage" "all requests to the API group fail for 1 min, beginning with {}",
    // At a request to a group, as in schedules of earlier releases, that group fails.
    /// Discovery lists an aggregated API that fails until the end of the run. Only if the program lists all groups.
    BrokenGroup "broken-group" "an API group that the program does not use fails permanently, beginning with {}",
    /// Like `kill`, but the program stays down for 5 min while the workload continues.
    Downtime "downtime" "the program is down for 5 min{from} {}",
    /// The program receives `SIGTERM` after a write, and is killed if it is still running 30 s later. Skipped for
    /// Rust functions.
    Terminate "terminate" "the program receives SIGTERM {after} {}",
    /// Another client deletes a *child*: an object with a controlling owner that the program has written.
    DeletedChild "deleted-child" "another client deletes the object {after} {}",
    /// Another client changes a child's replica count, or one of its data entries or labels.
    ChangedChild "changed-child" "another client changes a field of the object {after} {}",
    /// Another client deletes and recreates a child, as when restoring a backup.
    ReplacedChild "replaced-child" "another client deletes and recreates the object {after} {}",
    /// A pod in one of the program's workloads is evicted as soon as it is running.
    EvictedPod "evicted-pod" "a pod is evicted {after} {}",
    /// The containers of such a pod crash once.
    CrashedPod "crashed-pod" "a pod crashes {after} {}",
    /// Such a pod's node loses power for 7 min. Requires at least two nodes.
    LostNode "lost-node" "a pod's node is lost for 7 min{from} {}",
    /// The apiserver cannot reach the program's webhooks for 1 min.
    WebhookOutage "webhook-outage" "the webhooks are down for 1 min, beginning with {}",
    /// This and later events arrive 6 min late. Kubernetes controllers wait only 5 min to observe their own writes.
    LaggingWatch "lagging-watch" "the watch delivers {} 6 min late",
    // These are changes that the user makes. As schedules, they share the budget, the cache and the accepted findings
    // with faults. Their moment is a custom resource and one of its fields.
    /// The user sets a field that was absent.
    SetField "set-field" "the user sets {}",
    /// The user gives a field another value.
    ChangeField "change-field" "the user changes {}",
    /// The user removes a field.
    RemoveField "remove-field" "the user removes {}",
    /// The user creates a resource with a broken value, and corrects it.
    RepairField "repair-field" "the user starts with a broken value in {}, and corrects it",
    /// The user gives a working resource a broken value, and reverts that.
    RevertField "revert-field" "the user sets a broken value in {}, and reverts it",
    /// The user upgrades the operator.
    Upgrade "upgrade" "the user upgrades the operator {}",
}

impl Fault {
    /// The faults, without the changes.
    pub const ALL: &[Fault] = Self::KNOWN.split_at(Fault::SetField as usize).0;

    /// Whether it is a spec change or an upgrade, whose result is compared with a fresh installation.
    pub fn is_change(self) -> bool {
        self >= Fault::SetField
    }

    /// Whether it is a change from a broken value to a working one.
    pub fn is_repair(self) -> bool {
        matches!(self, Fault::RepairField | Fault::RevertField)
    }

    /// Returns the status with which the server refuses the request.
    pub fn refusal(self) -> Option<u16> {
        match self {
            Fault::ServerError => Some(500),
            Fault::TooManyRequests => Some(429),
            Fault::Unavailable => Some(503),
            Fault::Timeout => Some(504),
            Fault::Unauthorized => Some(401),
            Fault::Forbidden => Some(403),
            _ => None,
        }
    }

    /// Returns the status that replaces the answer to a write that took effect.
    pub fn false_answer(self) -> Option<u16> {
        match self {
            Fault::ErrorAfterWrite => Some(500),
            Fault::TimeoutAfterWrite => Some(504),
            _ => None,
        }
    }

    /// Whether a watch delivers its events late.
    pub fn delays_events(self) -> bool {
        matches!(self, Fault::DelayedWatch | Fault::LaggingWatch)
    }

    /// Whether the connection closes between a write and its answer.
    pub fn loses_answer(self) -> bool {
        matches!(self, Fault::LostAnswer | Fault::Kill | Fault::Downtime | Fault::ApiserverRestart)
    }

    /// Whether the fault changes objects, so that a correct program has more to do than without it.
    pub fn changes_objects(self) -> bool {
        use Fault::*;
        matches!(
            self,
            DeletedChild | ChangedChild | ReplacedChild | EvictedPod | CrashedPod | LostNode
        )
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Fault::KNOWN.iter().copied().find(|fault| fault.names().contains(&name)).ok_or_else(|| {
            let names = Vec::from_iter(Fault::ALL.iter().map(|fault| fault.name()));
            format!("unknown fault {name:?}; the faults are {}", names.join(", "))
        })
    }
}

/// A fault at a moment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Injection {
    /// The fault.
    pub fault: Fault,
    /// The moment.
    pub moment: Moment,
}

impl Injection {
    /// Fills in the fault's sentence: `{}` for the moment, and the preposition before the moment, which
    /// is `{from}` if it follows a duration and `{after}` otherwise.
    fn fill(&self, moment: &str, starts_before: bool) -> String {
        let (after, from) =
            if starts_before { ("before", ", starting before") } else { ("after", " after") };
        let sentence = self.fault.sentence().replace("{after}", after).replace("{from}", from);
        sentence.replace("{}", moment)
    }

    /// Describes the injection in a sentence.
    pub fn describe(&self) -> String {
        let Some(verb) = self.moment.verb.strip_prefix(USER) else {
            let program: String =
                self.moment.program.iter().map(|it| format!(" of `{it}`")).collect();
            return self.fill(&format!("{}{program}", self.moment.bare()), false);
        };
        let write = Moment { verb: verb.to_owned(), ..self.moment.bare() };
        match self.fault {
            Fault::StaleCache => format!(
                "the apiserver's cache stops after the user's {write}, and the program restarts after the next step"
            ),
            _ => self.fill(&format!("the user's {write}"), true),
        }
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.fault.name(), self.moment)
    }
}

impl FromStr for Injection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (name, moment) = text.split_once('@').ok_or_else(|| {
            format!("expected FAULT@MOMENT, such as `kill@POST pods/default/web`, found {text:?}")
        })?;
        Ok(Injection { fault: name.parse()?, moment: moment.parse()? })
    }
}

/// The version of the text of a schedule. A later one begins with its number: `format 2: …`.
const FORMAT: u32 = 1;

/// Faults of one run, in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule(pub Vec<Injection>);

impl Schedule {
    /// Returns the spec change or the upgrade that it names in place of faults.
    pub fn change(&self) -> Option<&Injection> {
        self.0.iter().find(|it| it.fault.is_change())
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&texts.join(", "))
    }
}

impl FromStr for Schedule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let versioned = text.trim_start().strip_prefix("format ").and_then(|it| it.split_once(':'));
        let text = match versioned.map(|(format, rest)| (format.trim().parse::<u32>(), rest)) {
            Some((Ok(FORMAT), rest)) => rest,
            Some((Ok(format), _)) if format > FORMAT => {
                return Err(format!(
                    "the schedule has format {format} and needs a newer release of anatomy; this one reads \
                     format {FORMAT}"
                ));
            }
            _ => text,
        };
        let mut parts: Vec<String> = Vec::new();
        let mut commas = String::new();
        for part in text.split(',') {
            commas.push(',');
            match parts.last_mut() {
                _ if part.trim().is_empty() => continue,
                // Commas in the path of a request: an injection has a space after its verb.
                Some(last) if !part.trim_end().contains(' ') => *last += &format!("{commas}{part}"),
                _ => parts.push(part.to_owned()),
            }
            commas.clear();
        }
        Ok(Schedule(parts.iter().map(|part| part.parse()).collect::<Result<_, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedule_parses_its_own_text() {
        let text = "kill@POST configmaps/default/a, closed-watch@MODIFIED nodes/n#3";
        let schedule: Schedule = text.parse().expect("a schedule");
        assert_eq!(schedule.to_string(), text);
        assert_eq!(schedule.0[1].moment.number, 3);
        for odd in ["kill@POST a#2#1", "kill@GET a/,#1, kill@GET a/1,,2"] {
            assert_eq!(odd.parse::<Schedule>().expect("a schedule").to_string(), odd);
        }
        assert_eq!("".parse(), Ok(Schedule::default()));
    }

    #[test]
    fn sentences_name_the_program_and_the_moment() {
        let injection = |text: &str| text.parse::<Injection>().expect(text);
        for (text, expected) in [
            ("kill@b:PUT a#2", "the program is killed after PUT a#2 of `b`"),
            ("kill@USER-PUT a", "the program is killed before the user's PUT a"),
            ("downtime@PUT a", "the program is down for 5 min after PUT a"),
            (
                "downtime@USER-PUT a",
                "the program is down for 5 min, starting before the user's PUT a",
            ),
        ] {
            assert_eq!(injection(text).describe(), expected);
        }
        for fault in Fault::KNOWN {
            let text = Injection { fault: *fault, ..injection("kill@PUT a") }.describe();
            assert!(text.contains("PUT a") && !text.contains('{'), "{text}");
        }
    }

    #[test]
    fn moment_can_name_its_program() {
        let text = "kill@second:PUT roles/d/system:a#2, kill@PUT roles/d/system:a";
        let schedule: Schedule = text.parse().expect("a schedule");
        assert_eq!(
            Vec::from_iter(schedule.0.iter().map(|it| it.moment.program.as_deref())),
            [Some("second"), None]
        );
        assert_eq!(schedule.to_string(), text);
        assert_eq!(text.replace("second:", "second: ").parse(), Ok(schedule));
        assert!("kill@:PUT a".parse::<Schedule>().is_err());
    }

    #[test]
    fn schedule_with_any_name_of_a_role_is_read_back() {
        for name in ["a b", "a, b", "a, kill@PUT b", " a ", "a\tb\n", "a\u{a0}b", "a #2", "é,"] {
            let object = one_word(&format!("clusterroles/{name}"));
            let moment = Moment { program: None, verb: "POST".to_owned(), object, number: 1 };
            let schedule = Schedule(vec![Injection { fault: Fault::Kill, moment }; 2]);
            assert_eq!(schedule.to_string().parse(), Ok(schedule), "{name:?}");
        }
        assert_eq!("kill@PUT roles/a b#2".parse::<Schedule>(), "kill@PUT roles/a%20b#2".parse());
    }

    #[test]
    fn stored_schedules_keep_their_faults_and_moments() {
        let text = "kill@PATCH configmaps/default/users, lost-answer@POST pods/d/a#2, conflict@PUT leases/d/l, \
                    server-error@GET shop/items/1,2, apiserver-restart@DELETE pods/d/a, partition@PUT a, \
                    dropped-connections@PUT b, pause@POST etcd/etcdserverpb.KV/Txn#3, second-replica@WATCH pods, \
                    slow-clock@PUT c, expired-lease@PUT d, closed-watch@MESSAGE etcd/etcdserverpb.Watch/Watch, \
                    delayed-watch@ADDED pods/d/a, expired-watch@MODIFIED pods/d/a, stale-cache@DELETED pods/d/a";
        let schedule: Schedule = text.parse().expect("a schedule");
        assert_eq!(schedule.0.iter().map(|it| it.fault).collect::<Vec<_>>(), Fault::ALL[..15]);
        assert_eq!(schedule.0[3].moment.object, "shop/items/1,2");
        assert_eq!(schedule.to_string(), text);
        assert_eq!(format!("format 1: {text}").parse(), Ok(schedule));
    }

    #[test]
    fn names_of_scenarios_select_the_same_faults() {
        let typed = "drop-connections@PUT a, clock-skew@PUT b, restart-apiservers@PUT c";
        let printed = "dropped-connections@PUT a, slow-clock@PUT b, apiserver-restart@PUT c";
        assert_eq!(typed.parse::<Schedule>().expect("a schedule").to_string(), printed);
    }

    #[test]
    fn invalid_schedule_is_rejected_with_the_expected_form() {
        for (text, expected) in [
            ("format 2: kill@POST pods/a", "format 2 and needs a newer release"),
            ("kill", "expected FAULT@MOMENT"),
            ("explode@POST pods/a", "the faults are kill"),
            ("kill@POST", "expected a moment"),
            ("kill@POST pods/a kill@PUT pods/a", "expected a moment"),
            ("kill@POST pods/a#0", "expected a moment"),
        ] {
            let error = text.parse::<Schedule>().expect_err(text);
            assert!(error.contains(expected), "{error}");
        }
    }
}
