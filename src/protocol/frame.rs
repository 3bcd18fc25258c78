//! Frames: the length prefix in front of every request and response.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::{
    api::ApiKey,
    header::RequestHeader,
    schema::Message,
    wire::{Malformed, Result, Writer},
};

/// Above this length, a connection does not keep the memory of a frame.
const LARGE_BYTES: usize = 1 << 16;

/// Most frames are shorter than this.
const USUAL_BYTES: usize = 256;

/// Length of the prefix.
const PREFIX_BYTES: usize = 4;

/// Removes the first frame from the received bytes, or returns `None` if it is not complete. A length above
/// `max_bytes` is refused before any memory is reserved for it.
pub fn split(received: &mut BytesMut, max_bytes: usize) -> Result<Option<Bytes>> {
    let length = length(received, max_bytes)?;
    let Some(length) = length.filter(|length| received.len() >= PREFIX_BYTES + length) else {
        return Ok(None);
    };
    received.advance(PREFIX_BYTES);
    let frame = received.split_to(length).freeze();
    if length > LARGE_BYTES {
        // Otherwise the connection would keep the memory of this frame, and reuse it when the frame is dropped.
        *received = BytesMut::from(&received[..]);
    }
    Ok(Some(frame))
}

/// Returns the length that the first frame announces, or `None` if its prefix is not complete.
pub fn length(received: &[u8], max_bytes: usize) -> Result<Option<usize>> {
    let Some(prefix) = received.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = i32::from_be_bytes(*prefix);
    let fits = usize::try_from(length).is_ok_and(|length| length <= max_bytes);
    if !fits {
        return Err(Malformed::new(format!(
            "a frame of {length} bytes was announced, 0 to {max_bytes} are accepted"
        )));
    }
    Ok(Some(length as usize))
}

/// Makes room for the next read, so that one read takes a whole frame of the usual size.
pub fn make_room(received: &mut BytesMut) {
    if received.capacity() - received.len() < USUAL_BYTES {
        received.reserve(4 * USUAL_BYTES);
    }
}

/// Makes room for the whole first frame, which has this `length`, so that it is never copied. Returns where it ends.
pub fn reserve(received: &mut BytesMut, length: usize) -> usize {
    let end = PREFIX_BYTES + length;
    received.reserve((end + USUAL_BYTES).saturating_sub(received.len()));
    end
}

/// Returns a message with its length in front, ready to be sent in one write.
pub fn frame(message: &[u8]) -> Bytes {
    let mut framed = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    framed.put_i32(message.len() as i32);
    framed.put_slice(message);
    framed.freeze()
}

/// Turns a message in parts into a frame. A short first part is copied behind the length, so that one write
/// sends both.
pub(crate) fn of_parts(mut parts: Vec<Bytes>) -> Result<Vec<Bytes>> {
    let length: usize = parts.iter().map(Bytes::len).sum();
    let prefix = i32::try_from(length)
        .map_err(|_| Malformed::new(format!("a message of {length} bytes fits in no frame")))?;
    let prefix = prefix.to_be_bytes();
    match parts.first_mut().filter(|it| it.len() <= LARGE_BYTES) {
        Some(first) => *first = [&prefix[..], first].concat().into(),
        None => parts.insert(0, Bytes::copy_from_slice(&prefix)),
    }
    Ok(parts)
}

/// Returns the frame of an ApiVersions request without a body. That is right for versions 0 to 2, and for unknown ones.
pub fn api_versions(version: i16, client_id: &str) -> Result<Bytes> {
    let key = ApiKey::API_VERSIONS;
    let header = RequestHeader {
        request_api_key: key.0,
        request_api_version: version,
        client_id: Some(client_id.to_owned()),
        ..Default::default()
    };
    let mut writer = Writer::new();
    header.encode(&mut writer, key.request_header_version(version))?;
    Ok(frame(&writer.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_returned_only_when_it_is_complete() {
        let whole = frame(b"abc");
        for cut in 0..whole.len() {
            let mut received = BytesMut::from(&whole[..cut]);
            assert_eq!(split(&mut received, 3), Ok(None));
        }
        let mut received = BytesMut::from(&whole[..]);
        received.put_slice(b"next");
        assert_eq!(
            split(&mut received, 3),
            Ok(Some(Bytes::from_static(b"abc")))
        );
        assert_eq!(&received[..], b"next");
    }

    #[test]
    fn the_buffer_of_a_large_frame_is_released_with_it() {
        let large = frame(&vec![7; 10 * LARGE_BYTES]);
        let mut received = BytesMut::from(&large[..]);
        received.put_slice(b"next");
        let whole = split(&mut received, usize::MAX).expect("a length");
        assert_eq!(whole.map(|frame| frame.len()), Some(10 * LARGE_BYTES));
        assert_eq!(&received[..], b"next");
        received.clear();
        received.reserve(1);
        assert!(received.capacity() < LARGE_BYTES, "{}", received.capacity());
    }

    #[test]
    fn a_frame_length_over_the_limit_is_rejected_at_once() {
        for length in [4i32, i32::MAX, -1, i32::MIN] {
            let mut received = BytesMut::from(&length.to_be_bytes()[..]);
            assert!(split(&mut received, 3).is_err(), "{length}");
        }
    }
}
