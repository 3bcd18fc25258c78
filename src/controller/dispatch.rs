//! Passes each request to its handler in [`apis`], unless the request is not permitted, too large or expired.

use kraftd_base::time::Now;
use kraftd_metadata::{ApiError, State, brokers::detection};
use kraftd_protocol::{ErrorCode, api::Request};

use super::{
    Controller, Effect,
    apis::{self, Api, Handler, Timeout},
    caller::{Caller, ReplyTo},
    decisions::log_voter_change,
    envelope::{self, Forwarded},
    gate, limits,
    reads::{ReadJob, View},
};

impl Controller {
    pub(super) fn serve(&mut self, now: Now, caller: &Caller, reply_to: ReplyTo, request: Request) {
        // The permission and the limits are checked before any handler runs, so that none can forget them.
        let api = apis::row_of(&request);
        let admitted = gate::check(&self.rules, api, &caller.sender);
        if let Err(ApiError { code, message }) =
            admitted.and_then(|()| limits::check(&caller.sender, &request))
        {
            let refusal = reply_to.fail(&request, code, &message);
            return self.effects.push_back(refusal);
        }

        // Under overload, a request that has outlived its timeout would only delay the others.
        if self.is_expired(now, caller, api, &request) {
            self.recorder.expired(&request);
            let code = ErrorCode::REQUEST_TIMED_OUT;
            return self
                .effects
                .push_back(reply_to.fail(&request, code, code.message()));
        }

        match api.handler {
            Handler::Raft => {
                // Raft knows no envelopes, so its response is wrapped when it comes.
                if let Some(forwarding) = reply_to.forwarding {
                    self.forwardings.insert(reply_to.token, forwarding);
                }
                let version = reply_to.api_version;

                log_voter_change(&caller.sender, &request);

                // Raft does not know the brokers. So note here that this one fetches, and whether it has partitions.
                if let Request::Fetch(fetch) = &request {
                    self.note_fetch(now, fetch.replica());
                    self.warn_if_unregistered(now, fetch.replica());
                    let State {
                        topics, brokers, ..
                    } = self.replayed.state();
                    // A Java broker acts on the metadata even if its registration is refused.
                    let broker = brokers.get(fetch.replica());
                    let is_unchecked = broker.is_some_and(|it| it.prepared_directory().is_some());
                    self.raft.withhold_log(fetch.replica(), is_unchecked);
                    self.raft
                        .before_fetch(fetch, |id| !is_unchecked && topics.has_replica_on(id));
                }

                // `kraftd status` asks for more than raft knows.
                let wants_detections =
                    matches!(&request, Request::DescribeQuorum(it) if detection::is_asked(it));
                self.raft
                    .on_request(now, reply_to.token, version, &caller.listener_name, request);
                if wants_detections {
                    self.drain_raft(now);
                    self.describe_brokers(now, reply_to.token);
                }
            }
            // Readers must not see changes that could still be lost or aborted.
            Handler::Read(read, is_large) if is_large(self.stable_state(), &request) => {
                let job = ReadJob {
                    read,
                    request,
                    caller: caller.clone(),
                    reply_to,
                    state: self.stable_state().clone(),
                    rules: self.rules.clone(),
                    options: self.options.clone(),
                    features_epoch: self.replayed.features_epoch(),
                    leader: self.leader,
                };
                self.effects.push_back(Effect::Read(Box::new(job)));
            }
            Handler::Read(read, _) => {
                let view = View {
                    state: self.stable_state(),
                    features_epoch: self.replayed.features_epoch(),
                    options: &self.options,
                    leader: self.leader,
                    api_version: reply_to.api_version,
                    listener_name: &caller.listener_name,
                    access: self.rules.access(api.key, &caller.sender),
                };
                let response = read(&view, &request);
                self.effects.push_back(reply_to.answer(response));
            }
            Handler::Write(write) => self.write(now, caller, reply_to, request, write),
            Handler::Envelope => self.open_envelope(now, caller, reply_to, &request),
            Handler::BrokersOnly => {
                let code = ErrorCode::UNKNOWN_SERVER_ERROR;
                let refusal = reply_to.fail(&request, code, code.message());
                self.effects.push_back(refusal);
            }
        }
    }

    fn is_expired(&self, now: Now, caller: &Caller, api: &Api, request: &Request) -> bool {
        let timeout_ms = match api.timeout {
            Timeout::None => return false,
            Timeout::OfRequest(timeout_ms) => u64::try_from(timeout_ms(request)).unwrap_or(0),
            Timeout::Heartbeat => self.options.broker_heartbeat_interval_ms / 2,
        };
        now.time.ms_since(caller.received) > timeout_ms
    }

    /// Handles the request in an envelope as if its sender had sent it directly to this node.
    fn open_envelope(&mut self, now: Now, caller: &Caller, reply_to: ReplyTo, request: &Request) {
        let Request::Envelope(envelope) = request else {
            unreachable!(
                "the row of Envelope was chosen for {}",
                request.api_key().name()
            )
        };
        match envelope::open(envelope, &caller.sender, self.rules.has_authorizer()) {
            Err(code) => {
                self.effects
                    .push_back(reply_to.answer(envelope::refuse(code).into()));
            }
            Ok(Forwarded {
                forwarding,
                sender,
                request,
            }) => {
                let caller = Caller {
                    api_version: forwarding.api_version,
                    sender,
                    ..caller.clone()
                };
                let reply_to = ReplyTo {
                    api_version: caller.api_version,
                    forwarding: Some(forwarding),
                    ..reply_to
                };
                self.serve(now, &caller, reply_to, request);
            }
        }
    }
}
