//! Takes every possible step in every state, once. Only a limited number of things can happen, so the search ends,
//! unless it reaches its [`Budget`] first.

use std::{
    collections::{HashSet, VecDeque},
    fmt,
    panic::{self, AssertUnwindSafe},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use crate::search::{quorum::Quorum, step::Step};

const THREADS: usize = 2;
/// The known states are spread over this many sets, so that threads seldom wait for each other.
const SHARDS: usize = 64;
/// From one in this many states, the search also checks whether the quorum recovers.
const HEALED_ONE_IN: u64 = 50;

/// When a search ends although it has not seen every state: both must be reached.
#[derive(Clone, Copy)]
pub struct Budget {
    pub time: Duration,
    pub states: u64,
}

/// The result of a search.
pub struct Report {
    pub states: u64,
    pub steps: u64,
    /// Number of steps on the longest path to a state.
    pub depth: usize,
    pub took: Duration,
    /// Whether every state was seen.
    pub is_complete: bool,
    /// The steps that lead to a fault, and what went wrong.
    pub fault: Option<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let whole = match self.is_complete {
            true => "all",
            false => "the first",
        };
        write!(
            f,
            "{whole} {} states, {} steps, up to {} from the start, in {:.1} s",
            self.states,
            self.steps,
            self.depth,
            self.took.as_secs_f64()
        )
    }
}

/// The path to a state, last step first.
struct Way {
    step: Step,
    before: Option<Arc<Way>>,
    length: usize,
}

impl Way {
    fn after(before: Option<&Arc<Way>>, step: Step) -> Arc<Way> {
        Arc::new(Way {
            step,
            length: before.map_or(0, |way| way.length) + 1,
            before: before.cloned(),
        })
    }
}

struct Search {
    start: Quorum,
    began: Instant,
    budget: Budget,
    open: Mutex<VecDeque<(Quorum, Option<Arc<Way>>)>>,
    /// Number of threads that may still add states to `open`.
    working: AtomicUsize,
    known: Vec<Mutex<HashSet<u64>>>,
    states: AtomicU64,
    steps: AtomicU64,
    depth: AtomicUsize,
    is_over: AtomicBool,
    fault: Mutex<Option<String>>,
}

/// Searches for a fault from `start` on. The threads are named `bug`: if a bug of that name is
/// built into the core, it is active in them.
pub fn explore(bug: &str, start: Quorum, budget: Budget) -> Report {
    let began = Instant::now();
    let search = Search {
        open: Mutex::new([(start.clone(), None)].into()),
        start,
        began,
        budget,
        working: AtomicUsize::new(0),
        known: (0..SHARDS).map(|_| Mutex::default()).collect(),
        states: AtomicU64::new(1),
        steps: AtomicU64::new(0),
        depth: AtomicUsize::new(0),
        is_over: AtomicBool::new(false),
        fault: Mutex::new(None),
    };
    thread::scope(|scope| {
        for _ in 0..THREADS {
            let named = thread::Builder::new().name(bug.to_owned());
            let started = named.spawn_scoped(scope, || search.work());
            started.expect("a thread");
        }
    });
    let fault = search.fault.into_inner().expect("no thread panics");
    Report {
        states: search.states.into_inner(),
        steps: search.steps.into_inner(),
        depth: search.depth.into_inner(),
        took: began.elapsed(),
        is_complete: fault.is_none() && !search.is_over.into_inner(),
        fault,
    }
}

impl Search {
    fn work(&self) {
        while !self.is_over.load(Ordering::Relaxed) {
            let next = {
                let mut open = self.open.lock().expect("no thread panics");
                let next = open.pop_front();
                self.working
                    .fetch_add(usize::from(next.is_some()), Ordering::SeqCst);
                next
            };
            let Some((quorum, way)) = next else {
                if self.working.load(Ordering::SeqCst) == 0 {
                    return;
                }
                thread::yield_now();
                continue;
            };
            self.go_on(&quorum, way.as_ref());
            self.working.fetch_sub(1, Ordering::SeqCst);
            if self.began.elapsed() >= self.budget.time
                && self.states.load(Ordering::Relaxed) >= self.budget.states
            {
                self.is_over.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Adds all states that one step leads to from this one. Where a state leaves no choice, the next step follows at
    /// once.
    fn go_on(&self, quorum: &Quorum, way: Option<&Arc<Way>>) {
        let mut steps = quorum.steps();
        let mut opened = Vec::new();
        while let Some(step) = steps.pop() {
            let mut next = quorum.clone();
            let mut way = Way::after(way, step);
            let mut taken = self.take(&mut next, &way);
            if let Ok(saves) = taken
                && quorum.left.crashes > 0
                && matches!(way.step, Step::Next)
            {
                steps.extend((1..=saves).map(Step::NextInterrupted));
            }
            while taken.is_ok() && next.has_only_one_next_step() {
                way = Way::after(Some(&way), Step::Next);
                taken = self.take(&mut next, &way);
            }
            match taken {
                Ok(_) if next.is_beyond() || !self.is_new(next.fingerprint()) => {}
                Ok(_) => {
                    self.depth.fetch_max(way.length, Ordering::Relaxed);
                    if next.fingerprint().is_multiple_of(HEALED_ONE_IN)
                        && let Err(why) = next.check_healing()
                    {
                        return self.end_with(&way, &why);
                    }
                    opened.push((next, Some(way)));
                }
                Err(why) => return self.end_with(&way, &why),
            }
        }
        self.open.lock().expect("no thread panics").extend(opened);
    }

    /// Ends the search with a fault.
    fn end_with(&self, way: &Arc<Way>, why: &str) {
        self.is_over.store(true, Ordering::Relaxed);
        let mut fault = self.fault.lock().expect("no thread panics");
        fault.get_or_insert_with(|| format!("{}{why}", self.describe_path(way)));
    }

    /// Takes the last step of a path. If the core panics, that is a fault, too.
    fn take(&self, quorum: &mut Quorum, way: &Way) -> Result<usize, String> {
        self.steps.fetch_add(1, Ordering::Relaxed);
        let taken = panic::catch_unwind(AssertUnwindSafe(|| quorum.take(&way.step)));
        taken.unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| text.to_string()));
            Err(text.unwrap_or_else(|| "panicked".to_owned()))
        })
    }

    fn is_new(&self, state: u64) -> bool {
        let shard = &self.known[state as usize % SHARDS];
        let is_new = shard.lock().expect("no thread panics").insert(state);
        self.states.fetch_add(u64::from(is_new), Ordering::Relaxed);
        is_new
    }

    /// Describes the steps to a state, one on each line.
    fn describe_path(&self, way: &Arc<Way>) -> String {
        let mut steps = Vec::new();
        let mut at = Some(way);
        while let Some(way) = at {
            steps.push(&way.step);
            at = way.before.as_ref();
        }
        let mut quorum = self.start.clone();
        let mut text = String::new();
        for step in steps.into_iter().rev() {
            text += &format!("  {}\n", quorum.describe(step));
            let _fault = panic::catch_unwind(AssertUnwindSafe(|| quorum.take(step)));
        }
        text
    }
}
