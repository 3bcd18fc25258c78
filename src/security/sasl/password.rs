//! The password with which a node authenticates, and what SCRAM derives from it.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, PoisonError},
};

use crate::{Secret, scram::Mechanism};

/// Maximum number of salted passwords in memory. Each server may have a salt of its own, and a new one after a restart.
const MAX_SALTED: usize = 100;

/// A password that remembers its salted forms, because deriving one takes milliseconds.
pub struct Password {
    secret: Secret,
    salted: Mutex<BTreeMap<Salting, Vec<u8>>>,
}

/// The mechanism, the salt and the number of iterations.
type Salting = (i8, Vec<u8>, i32);

impl Password {
    pub fn new(text: impl Into<String>) -> Password {
        Password {
            secret: Secret::new(text),
            salted: Mutex::default(),
        }
    }

    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    /// Returns the salted password. Others can use the known ones while this derives a new one.
    pub fn salted(&self, mechanism: Mechanism, salt: &[u8], iterations: i32) -> Vec<u8> {
        let salting = (mechanism.id(), salt.to_vec(), iterations);
        let known = || self.salted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(salted) = known().get(&salting) {
            return salted.clone();
        }
        let salted = mechanism.salted(self.secret.reveal(), salt, iterations);
        let mut known = known();
        if known.len() >= MAX_SALTED {
            known.clear();
        }
        known.insert(salting, salted.clone());
        salted
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.secret.fmt(f)
    }
}
