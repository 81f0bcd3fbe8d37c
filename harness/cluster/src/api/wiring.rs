//! Creates the state of a run, and connects each layer to those above it.

use std::sync::Arc;

use harness_sim::io_events::Message;
use harness_sim::{ProcessId, World};
use tokio::sync::watch;

use crate::faults::active::{Faults, faults};
use crate::faults::datagrams::{self, Datagrams};
use crate::faults::network;
use crate::faults::operations::Operations;
use crate::faults::random::{RandomChaos, random_chaos};
use crate::faults::real_files::RealFiles;
use crate::hosts::clients::Clients;
use crate::hosts::machines::Machines;
use crate::hosts::names::Names;
use crate::hosts::unit::Unit;
use crate::hosts::units::{Units, units};
use crate::hosts::user_code::{UserCode, user_code};
use crate::hosts::variables::Variables;
use crate::model::config::Config;
use crate::model::naming::TEST_HOST;
use crate::search::injector::scribe::Scribe;
use crate::search::injector::{Injector, injector, tasks};
use crate::search::shared::origin::{self, Order};
#[cfg(feature = "programs")]
use crate::servers::programs::assertions::ProgramAssertions;
#[cfg(feature = "programs")]
use crate::servers::programs::drives::{Programs, programs};
use crate::state::conversations::{Conversations, conversations};
use crate::state::directory::Directory;
use crate::state::disturbance::Disturbance;
use crate::state::observer::Observer;
use crate::state::report::Report;
use crate::state::timeline::{Timeline, timeline};
use crate::state::transfer::Transfer;
use crate::state::{self, config, world};

/// `hosts` are the machines that exist before the test adds any.
pub(super) fn enter(world: World, config: &Config, hosts: Vec<String>, directory: Arc<Directory>) {
    state::enter(world, config.clone());
    // Parts are found by a linear search, so those that every call needs come first.
    if let Some(schedule) = &config.schedule {
        state::add(Injector::new(schedule, config.detail));
    }
    state::add(Conversations::default());
    state::add(Units::default());
    state::add(UserCode::default());
    state::add(Report::default());
    state::add(Timeline::new(name_in_timeline));
    state::add(RandomChaos::default());
    state::add(Machines::new(hosts, || faults().extend()));
    state::add(Names::new(fails_lookup));
    state::add(Variables::default());
    state::add(Clients::default());
    state::add(Faults::new(on_power_loss, fail_over));
    state::add(Operations::default());
    state::add(Datagrams::default());
    state::add(RealFiles::default());
    state::add(Observer::default());
    state::add(directory);
    state::add(watch::Sender::new(Disturbance::default()));
    #[cfg(feature = "programs")]
    state::add(Programs::default());
    #[cfg(feature = "programs")]
    programs().attend.set(Some(crate::search::injector::stalls::attend));
    #[cfg(feature = "programs")]
    state::add(ProgramAssertions::default());
    if config.schedule.is_some() {
        world.on_scheduling_point(tasks::visit);
    } else if config.detail.has_points {
        state::add(Scribe::default());
        random_chaos().witness.get_or_init(|| state::get::<Scribe>());
    }
    if config.detail.has_report || config.detail.has_points || config.schedule.is_some() {
        observe_io();
    }
}

/// Must be called before `chaos`. An origin stays here, and each of its copies goes on with another schedule.
pub(super) fn branch() {
    if let Some(Order { schedule, detail, guidance }) = origin::serve() {
        // An injector does nothing before its first window.
        state::replace(Injector::new(&schedule, detail));
        let config =
            Config { schedule: Some(schedule), detail, guidance, ..Config::clone(&config()) };
        state::replace(config);
    }
}

/// Passes reads, writes and file changes to the report, the search and chaos. It starts before any connection, because
/// a later message can refer to a statement that was prepared before `chaos` was called.
fn observe_io() {
    let has_report = config().detail.has_report;
    world().on_io(move |event| {
        if !state::is_active() {
            return;
        }
        // Most of the traffic in a cluster is between our own servers.
        let is_ignored = |message: &&Message| {
            injector().is_some_and(|injector| injector.ignores([event.process, message.peer]))
        };
        let (ignored, conversations) = (event.message.as_ref().filter(is_ignored), conversations());
        if ignored.is_some_and(|message| !conversations.needs(&event, message)) {
            return;
        }
        let is_watched = ignored.is_none();
        let transfer = conversations.follow(event, is_watched);
        if is_watched {
            watch_call(&transfer, has_report);
        }
        conversations.settle(&transfer);
    });
    datagrams::observe();
}

fn watch_call(transfer: &Transfer, has_report: bool) {
    let event = &transfer.event;
    // A suite and its services print the tokens and cookies of their HTTP messages.
    #[cfg(feature = "programs")]
    if !transfer.heads.is_empty() && programs().is_suite_running.get() {
        state::secrets().borrow_mut().learn_text(&transfer.heads);
    }
    if let Some(message) = event.message.as_ref().filter(|_| has_report)
        && [event.process, message.peer].iter().any(|process| user_code().includes(*process))
        && !enters_gateway(event.process, message.flow)
    {
        timeline().record(transfer);
    }
    match injector() {
        Some(injector) => injector.on_call(event.process, Some(transfer)),
        None => random_chaos().on_io(transfer),
    }
}

/// The timeline has the same message between the gateway and the service.
fn enters_gateway(_process: ProcessId, _flow: [std::net::SocketAddr; 2]) -> bool {
    #[cfg(feature = "programs")]
    if let Some(unit) = units().of(_process).filter(|_| _flow[0].ip() == _flow[1].ip()) {
        return programs().gateways.borrow().contains_key(&unit.host);
    }
    false
}

fn name_in_timeline(process: ProcessId) -> String {
    units().of(process).map_or(TEST_HOST.to_owned(), |unit| unit.label())
}

/// A scheduled fault can start right before a lookup.
fn fails_lookup(caller: Option<&Unit>, host: &str) -> bool {
    let process = world().current_process().or(user_code().test());
    if let Some((injector, process)) = injector().zip(process) {
        injector.on_call(process, None);
    }
    network::fails_lookup(caller, host)
}

fn on_power_loss(_hosts: &[String]) {
    if let Some(injector) = injector() {
        injector.note_power_loss();
    }
    #[cfg(feature = "programs")]
    programs().undo_unsynced_writes(_hosts);
}

fn fail_over(_host: &str) -> bool {
    #[cfg(feature = "programs")]
    return crate::servers::programs::recipe::fail_over(_host);
    #[cfg(not(feature = "programs"))]
    false
}
