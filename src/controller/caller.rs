//! The sender of a request, and where the response goes.

use kraftd_base::time::Time;
use kraftd_protocol::{
    ErrorCode,
    api::{Request, Response},
};
use kraftd_raft::{self as raft, Token};
use kraftd_security::Sender;

use super::{
    apis::error_response,
    effect::Effect,
    envelope::{self, Forwarding},
};

/// What the connection knows about a request and its sender.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Identifies the request in the effect that answers it.
    pub token: Token,
    pub api_version: i16,
    /// Name of the listener on which the request arrived.
    pub listener_name: String,
    /// The client that sent the request, or for which a broker has forwarded it.
    pub sender: Sender,
    /// When the connection had read the request. The time that the request may wait is counted from here.
    pub received: Time,
}

/// Where a response goes: back to the sender, in an envelope if the request came in one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplyTo {
    pub(super) token: Token,
    /// The version of the request. If it came in an envelope, this is the version of the inner request.
    pub(super) api_version: i16,
    pub(super) forwarding: Option<Forwarding>,
}

impl ReplyTo {
    pub(super) fn answer(self, response: Response) -> Effect {
        self.reply(self.wrap(response))
    }

    /// Puts a response into an envelope, if the request came in one.
    pub(super) fn wrap(self, response: Response) -> Response {
        match self.forwarding {
            None => response,
            Some(forwarding) => forwarding.wrap(&response).into(),
        }
    }

    fn reply(self, response: Response) -> Effect {
        let token = self.token;
        raft::Effect::Reply { token, response }.into()
    }

    /// Reports that the whole request failed. If a broker forwarded the request, and this node is not the
    /// active controller, the envelope reports the error.
    pub(super) fn fail(self, request: &Request, code: ErrorCode, message: &str) -> Effect {
        match self.forwarding {
            Some(_) if code == ErrorCode::NOT_CONTROLLER => {
                self.reply(envelope::refuse(code).into())
            }
            _ => self.answer(error_response(request, self.api_version, code, message)),
        }
    }
}
