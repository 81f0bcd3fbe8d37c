//! The operations of [`Sim::meanwhile`](crate::Sim::meanwhile). They run one at a time, in the order in which they begin.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use tokio::sync::{mpsc, watch};

use crate::model::error::Result;
use crate::state::report::{Effect, Shown, fail, report};
use crate::state::{self, config};

#[derive(Default)]
pub(crate) struct Operations {
    /// In the order of their declaration.
    all: RefCell<Vec<Operation>>,
    waiting: RefCell<Vec<Work>>,
    queue: OnceCell<mpsc::UnboundedSender<Work>>,
}

pub(crate) fn operations() -> Rc<Operations> {
    state::get()
}

struct Work {
    name: String,
    main: LocalBoxFuture<'static, Result>,
    has_ended: watch::Sender<bool>,
}

/// An operation that a search places. Awaiting it starts it unless it has begun, and waits for its end.
#[derive(Clone, Debug)]
pub struct Operation {
    name: String,
    has_ended: watch::Receiver<bool>,
}

impl IntoFuture for Operation {
    type Output = ();
    type IntoFuture = LocalBoxFuture<'static, ()>;

    fn into_future(mut self) -> Self::IntoFuture {
        operations().begin(&self.name);
        async move { _ = self.has_ended.wait_for(|it| *it).await }.boxed_local()
    }
}

impl Operations {
    #[track_caller]
    pub fn add(&self, name: &str, main: LocalBoxFuture<'static, Result>) -> Operation {
        let is_new = self.all.borrow().iter().all(|it| it.name != name);
        assert!(is_new, "two operations are called {name:?}");
        self.queue.get_or_init(start_runner);
        let (has_ended, receiver) = watch::channel(false);
        if config().schedule.as_ref().is_some_and(|it| it.skipped.contains(name)) {
            has_ended.send_replace(true);
        } else {
            self.waiting.borrow_mut().push(Work { name: name.to_owned(), main, has_ended });
        }
        let operation = Operation { name: name.to_owned(), has_ended: receiver };
        self.all.borrow_mut().push_mut(operation).clone()
    }

    pub fn names(&self) -> Vec<String> {
        self.all.borrow().iter().map(|operation| operation.name.clone()).collect()
    }

    /// Returns the names of those that have not begun.
    pub fn waiting(&self) -> Vec<String> {
        self.waiting.borrow().iter().map(|work| work.name.clone()).collect()
    }

    /// Does nothing if it has begun.
    pub fn begin(&self, name: &str) {
        let work = self.waiting.borrow_mut().extract_if(.., |work| work.name == name).next();
        if let Some((work, queue)) = work.zip(self.queue.get()) {
            report().log(Shown::OnFailure, format!("begin {name}"), Effect::Known(true));
            _ = queue.send(work);
        }
    }

    pub fn begin_all(&self) {
        self.waiting().iter().for_each(|name| self.begin(name));
    }

    pub async fn finish(&self) {
        // An operation can add further ones.
        for index in 0.. {
            let Some(operation) = self.all.borrow().get(index).cloned() else { break };
            operation.await;
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "it is not `Send`, and stops with the test")]
fn start_runner() -> mpsc::UnboundedSender<Work> {
    let (queue, mut begun) = mpsc::unbounded_channel();
    tokio::task::spawn_local(async move {
        while let Some(Work { name, main, has_ended }) = begun.recv().await {
            if let Err(error) = main.await {
                return fail(error.returned_by(&format!("the operation {name}")));
            }
            report().detail(format!("end of {name}"));
            has_ended.send_replace(true);
        }
    });
    queue
}
