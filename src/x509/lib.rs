//! Calls the verifier of X.509 certificates in AWS-LC, the library that also does the cryptography of TLS. It finds the
//! path from a certificate to an authority, and checks signatures and the constraints on names, policies and length
//! (RFC 5280).
//!
//! aws-lc-rs has no safe interface to it, so this crate has all the unsafe code of kraftd. No pointer outlives a call.
//!
//! The verifier of rustls is made for the public web. It refuses certificates of version 1, policies, and constraints
//! on directory names, all of which Java accepts.

use std::{
    ffi::{CStr, c_int, c_long, c_ulong},
    ptr::{self, NonNull},
};

use aws_lc_sys as sys;

/// Why there is no valid path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// A certificate cannot be parsed.
    Unreadable,
    /// The certificates do not lead to the authority, or a signature is wrong.
    NoPath,
    /// An issuer may not sign certificates, or not so many levels of them.
    NoAuthority,
    /// A name is outside the constraints of an issuer.
    ForbiddenName,
    /// Any other reason, in the words of the library.
    Other(&'static str),
}

/// Returns which of the `intermediates` lead from `leaf` to `authority`, beginning with the issuer of `leaf`. All are
/// in DER. The caller has to check the dates of the certificates, and what they may be used for.
pub fn find_path(
    leaf: &[u8],
    intermediates: &[&[u8]],
    authority: &[u8],
) -> Result<Vec<usize>, Error> {
    const FLAGS: c_int = sys::X509_V_FLAG_PARTIAL_CHAIN
        | sys::X509_V_FLAG_TRUSTED_FIRST
        | sys::X509_V_FLAG_POLICY_CHECK
        | sys::X509_V_FLAG_NO_CHECK_TIME;
    sys::init();
    let (leaf, authority) = (parse(leaf)?, parse(authority)?);
    let intermediates = intermediates.iter().map(|der| parse(der));
    let intermediates = intermediates.collect::<Result<Vec<_>, _>>()?;
    // SAFETY: Every pointer comes from an `Owned` that is still alive. The context borrows the others, and the stack
    // borrows the certificates. Both are declared after what they borrow, so they are dropped first.
    unsafe {
        let store = Owned::new(sys::X509_STORE_new(), sys::X509_STORE_free)?;
        succeeded(sys::X509_STORE_add_cert(store.get(), authority.get()) == 1)?;
        let stack = Owned::new(sys::OPENSSL_sk_new_null(), sys::OPENSSL_sk_free)?;
        for certificate in &intermediates {
            succeeded(sys::OPENSSL_sk_push(stack.get(), certificate.get().cast()) != 0)?;
        }
        let owned = Owned::new(sys::X509_STORE_CTX_new(), sys::X509_STORE_CTX_free)?;
        let context = owned.get();
        succeeded(
            sys::X509_STORE_CTX_init(context, store.get(), leaf.get(), stack.get().cast()) == 1,
        )?;
        sys::X509_STORE_CTX_set_flags(context, FLAGS as c_ulong);
        if sys::X509_verify_cert(context) != 1 {
            sys::ERR_clear_error();
            return match sys::X509_STORE_CTX_get_error(context) {
                // The library takes a certificate with the name of its authority for one that has signed itself.
                sys::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT if has_issued(&authority, &leaf) => {
                    Ok(Vec::new())
                }
                code => Err(error(code)),
            };
        }
        let path = sys::X509_STORE_CTX_get0_chain(context).cast::<sys::OPENSSL_STACK>();
        let between = 1..sys::OPENSSL_sk_num(path).saturating_sub(1);
        let position = |at| {
            let found = sys::OPENSSL_sk_value(path, at).cast::<sys::X509>();
            let position = intermediates.iter().position(|it| it.get() == found);
            position.ok_or(Error::NoPath)
        };
        between.map(position).collect()
    }
}

/// Returns whether an authority without constraints on names has signed a certificate.
fn has_issued(authority: &Owned<sys::X509>, leaf: &Owned<sys::X509>) -> bool {
    // SAFETY: Both certificates are alive, and the authority owns the key.
    unsafe {
        let key = sys::X509_get0_pubkey(authority.get());
        let has_issued = !key.is_null()
            && sys::X509_get_ext_by_NID(authority.get(), sys::NID_name_constraints, -1) < 0
            && sys::X509_check_issued(authority.get(), leaf.get()) == sys::X509_V_OK
            && sys::X509_verify(leaf.get(), key) == 1;
        sys::ERR_clear_error();
        has_issued
    }
}

fn parse(der: &[u8]) -> Result<Owned<sys::X509>, Error> {
    let length = c_long::try_from(der.len()).map_err(|_| Error::Unreadable)?;
    // SAFETY: The library reads at most `length` bytes, copies what it keeps, and hands the certificate over.
    unsafe {
        let parsed = sys::d2i_X509(ptr::null_mut(), &mut der.as_ptr(), length);
        sys::ERR_clear_error();
        Owned::new(parsed, sys::X509_free).map_err(|_| Error::Unreadable)
    }
}

fn error(code: c_int) -> Error {
    match code {
        sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
        | sys::X509_V_ERR_CERT_SIGNATURE_FAILURE
        | sys::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
        | sys::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN => Error::NoPath,
        sys::X509_V_ERR_INVALID_CA | sys::X509_V_ERR_PATH_LENGTH_EXCEEDED => Error::NoAuthority,
        sys::X509_V_ERR_PERMITTED_VIOLATION | sys::X509_V_ERR_EXCLUDED_VIOLATION => {
            Error::ForbiddenName
        }
        code => {
            // SAFETY: For every code, the library returns a constant text that ends with a zero byte.
            let text = unsafe { CStr::from_ptr(sys::X509_verify_cert_error_string(code.into())) };
            Error::Other(text.to_str().unwrap_or_default())
        }
    }
}

const OUT_OF_MEMORY: Error = Error::Other("out of memory");

fn succeeded(has_succeeded: bool) -> Result<(), Error> {
    has_succeeded.then_some(()).ok_or(OUT_OF_MEMORY)
}

/// An object of the library, which is freed when this is dropped.
struct Owned<T> {
    pointer: NonNull<T>,
    free: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    /// # Safety
    ///
    /// `pointer` is null, or the caller owns the object and `free` frees it.
    unsafe fn new(pointer: *mut T, free: unsafe extern "C" fn(*mut T)) -> Result<Owned<T>, Error> {
        let pointer = NonNull::new(pointer).ok_or(OUT_OF_MEMORY)?;
        Ok(Owned { pointer, free })
    }

    fn get(&self) -> *mut T {
        self.pointer.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: See `new`.
        unsafe { (self.free)(self.get()) }
    }
}
