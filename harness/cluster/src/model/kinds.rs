//! The table of faults that chaos can inject.
//!
//! A row has a kind of [`Chaos`], its name in options, and the [`Action`]s by which a schedule names it. A fuzz target
//! includes this file, so it imports nothing from this crate.

use serde::{Deserialize, Serialize};

/// How far a search shifts a clock.
pub(crate) const SKEW_SECONDS: f64 = 30.0;

/// What schedules and the planner know about an action.
pub(crate) struct Traits {
    /// The word between the victim and the peer, if the action has a peer.
    pub peer_word: Option<&'static str>,
    pub stops_programs: bool,
    /// Whether it has no duration.
    pub is_instant: bool,
    /// Whether it affects one message that the victim sends or is sent, and therefore starts only at one.
    pub needs_message: bool,
    /// What the planner adds to its cost at a call. A gradual fault depends little on the exact
    /// call, so it is tried at fewer of them.
    pub call_cost: u32,
    /// What the planner adds to its cost in a pair. It is high if the action mostly leads to the same
    /// recovery as a kill, a partition or a lost reply.
    pub pair_cost: u32,
}

const SUDDEN: Traits = Traits {
    peer_word: None,
    stops_programs: false,
    is_instant: false,
    needs_message: false,
    call_cost: 0,
    pair_cost: 0,
};
const STOP: Traits = Traits { stops_programs: true, ..SUDDEN };
const GRADUAL: Traits = Traits { call_cost: 3, pair_cost: 1, ..SUDDEN };
const DISK: Traits = Traits { call_cost: 3, ..SUDDEN };
const HOLD: Traits = Traits { needs_message: true, ..SUDDEN };
const ERROR: Traits = Traits { needs_message: true, is_instant: true, pair_cost: 2, ..SUDDEN };

const fn cut(peer_word: &'static str) -> Traits {
    Traits { peer_word: Some(peer_word), call_cost: 2, pair_cost: 2, ..SUDDEN }
}

macro_rules! kinds {
    ($($(#[$doc:meta])+ $kind:ident $option:literal { $($action:ident $words:literal $traits:expr),+ $(,)? })+) => {
        /// A kind of fault for [`Sim::chaos`](crate::Sim::chaos).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Chaos {
            $($(#[$doc])+ $kind,)+
        }

        /// Every kind.
        #[cfg(feature = "images")]
        pub const KINDS: &[Chaos] = &[$(Chaos::$kind),+];

        impl Chaos {
            /// Every kind that any deployment can meet, including those that later releases add. It lacks
            /// [`Failover`](Self::Failover), [`NewAddress`](Self::NewAddress), [`HttpError`](Self::HttpError) and
            /// [`StreamReset`](Self::StreamReset). A
            /// [search](crate::Builder::search) spends no runs on the kinds that cannot affect their target.
            pub const ANY: &[Chaos] = match &[$(Chaos::$kind),+] {
                [others @ .., Chaos::Failover, Chaos::NewAddress, Chaos::HttpError, Chaos::StreamReset] => others,
                _ => panic!("the kinds that a test has to name come last"),
            };

            /// Returns its name in Rust.
            pub(crate) fn variant_name(self) -> &'static str {
                match self {
                    $(Chaos::$kind => stringify!($kind),)+
                }
            }

            /// Returns its name in the options and files of `anatomy search`.
            #[doc(hidden)]
            pub fn option_name(self) -> &'static str {
                match self {
                    $(Chaos::$kind => $option,)+
                }
            }

            pub(crate) fn actions(self) -> &'static [Action] {
                match self {
                    $(Chaos::$kind => &[$(Action::$action),+],)+
                }
            }
        }

        /// A kind of chaos with a fixed direction.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub(crate) enum Action {
            $($($action,)+)+
            /// Begins the operation that is its peer. It is of no kind, so any window allows it.
            Begin,
        }

        impl Action {
            pub const ALL: &[Action] = &[$($(Action::$action,)+)+ Action::Begin];

            pub fn is_crash(self) -> bool {
                self.traits().stops_programs && self != Action::Pause
            }

            /// Returns whether it counts the messages of a stream, in a protocol that has streams.
            pub fn can_aim_at_stream(self) -> bool {
                self.traits().needs_message && self != Action::Hold
            }

            pub fn kind(self) -> Option<Chaos> {
                match self {
                    $($(Action::$action)|+ => Some(Chaos::$kind),)+
                    Action::Begin => None,
                }
            }

            /// Returns the words in front of the victim. Users' pins contain them, so they never change.
            pub fn words(self) -> &'static str {
                match self {
                    $($(Action::$action => concat!($words, " "),)+)+
                    Action::Begin => "let ",
                }
            }

            pub fn traits(self) -> Traits {
                match self {
                    $($(Action::$action => $traits,)+)+
                    Action::Begin => Traits { peer_word: Some("meet"), is_instant: true, ..SUDDEN },
                }
            }
        }
    };
}

kinds! {
    /// Kills a program, and restarts it later.
    Kill "kill" { Kill "kill" STOP }
    /// Pauses a program.
    Pause "pause" { Pause "pause" STOP }
    /// Cuts a host's power.
    PowerLoss "power-loss" { PowerOff "power off" STOP }
    /// Isolates a host or pod.
    Partition "partition" { Isolate "isolate" SUDDEN }
    /// Lets a request arrive but loses its reply, and resets the connection when the fault ends.
    /// The target can be the client or the server.
    LostReply "lost-reply" { LoseReply "lose the replies of" SUDDEN }
    /// Delays a host's packets by up to 1 s.
    Latency "latency" { DelayPackets "delay the packets of" GRADUAL }
    /// Drops up to half of a host's packets.
    PacketLoss "packet-loss" { DropPackets "drop half the packets of" GRADUAL }
    /// Shifts a host's wall clock by up to 30 s.
    ClockSkew "clock-skew" {
        ClockForward "advance the clock of" GRADUAL,
        ClockBack "set back the clock of" GRADUAL,
    }
    /// Delays a host's disk operations by up to 1 s.
    SlowDisk "slow-disk" { SlowDisk "slow the disk of" DISK }
    /// Partitions a host or pod from one other host, in one direction or both. Both can still reach the rest.
    PartialPartition "partial-partition" {
        Cut "partition" cut("from"),
        CutOutgoing "drop the packets from" cut("to"),
        CutIncoming "drop the packets to" cut("from"),
    }
    /// Resets the TCP connections of a host or pod. New connections work.
    ConnectionReset "connection-reset" { Reset "reset the connections of" Traits { is_instant: true, pair_cost: 2, ..SUDDEN } }
    /// Makes name lookups fail with a temporary error.
    DnsFailure "dns-failure" { FailLookups "fail the lookups of" SUDDEN }
    /// Delivers each UDP datagram twice.
    DuplicateDatagrams "duplicate-datagrams" { Duplicate "duplicate the datagrams of" SUDDEN }
    /// Swaps UDP datagrams with their successors.
    ReorderDatagrams "reorder-datagrams" { Reorder "reorder the datagrams of" SUDDEN }
    /// [Terminates](crate::Sim::terminate) a program with 30 s of grace, and restarts it later.
    Terminate "terminate" { Terminate "terminate" Traits { pair_cost: 2, ..STOP } }
    /// Makes a host's disk writes fail for lack of space.
    FullDisk "full-disk" { FillDisk "fill the disk of" DISK }
    /// Makes a host's disk fail with I/O errors. A program loses the data of a failed sync.
    FailingDisk "failing-disk" { FailDisk "fail the disk of" Traits { pair_cost: 1, ..DISK } }
    /// Holds one TCP message that a host sends or is sent, so that those on other connections overtake it.
    /// With HTTP/2 and gRPC, it can also hold only one stream's data, or the window updates.
    HeldMessage "held-message" {
        Hold "hold" HOLD,
        HoldStream "stall the stream at" Traits { call_cost: 1, ..HOLD },
        HoldWindows "withhold the window updates from" HOLD,
    }
    /// Makes PostgreSQL cancel a statement, or terminate its session. The target can be the client or the server.
    DatabaseError "database-error" {
        Cancel "cancel" ERROR,
        EndSession "end the session at" ERROR,
    }
    /// Stops one thread of a real program at a lock, an atomic or a system call, while its other threads go on. It
    /// also stops a task of a simulated client at one of its [scheduling points](crate::Builder::preemption). Only a
    /// [search](crate::Builder::search) injects it.
    Stall "stall" { Stall "stall a thread of" SUDDEN }
    /// Shuts an HTTP/2 or gRPC connection down gracefully, before, during or after a call, as a server or a proxy does
    /// when a connection has reached its maximum age. Each call that has arrived is finished.
    GoAway "go-away" {
        GoAway "send GOAWAY after" Traits { call_cost: 1, ..ERROR },
        Exclude "send GOAWAY before" Traits { call_cost: 1, ..ERROR },
    }
    /// Switches a `Postgres` or a `Redis` to a new server without losing data, as a managed database does. Its name
    /// leads to the new one, and open connections stay on the old one, which is read-only from then on.
    Failover "failover" { FailOver "fail over" Traits { is_instant: true, ..SUDDEN } }
    /// Kills a host's program, and restarts it later with another IP address, as happens to a pod or a container.
    NewAddress "new-address" { Move "give a new address to" Traits { pair_cost: 1, ..STOP } }
    /// Answers an HTTP request with a 503, or a gRPC call with `UNAVAILABLE`, before or after the server has handled it.
    /// Only a proxy in between could do that, so [`ANY`](Self::ANY) leaves it out.
    HttpError "http-error" {
        RefuseRequest "answer 503 to" ERROR,
        ReplaceResponse "send 503 in place of" ERROR,
    }
    /// Resets one stream of HTTP/2 or gRPC, before its response or within it, while its connection goes on. That mostly
    /// takes a proxy, so [`ANY`](Self::ANY) leaves it out.
    StreamReset "stream-reset" {
        ResetStream "reset the stream at" ERROR,
        CutStream "reset the stream within" ERROR,
    }
}

#[test]
fn no_action_starts_with_the_words_of_another() {
    for action in Action::ALL {
        let mut matching =
            Action::ALL.iter().filter(|other| other.words().starts_with(action.words()));
        assert_eq!((matching.next(), matching.next()), (Some(action), None));
    }
}
