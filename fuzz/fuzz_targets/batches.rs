//! What the targets for snapshots and backups share.

/// Turns the bytes into successive batches with valid lengths, offsets and checksums.
pub fn repaired(bytes: &[u8]) -> Vec<u8> {
    const HEADER_BYTES: usize = 61;
    /// The length of a batch does not count its offset and the length field itself.
    const UNCOUNTED_BYTES: usize = 12;
    let mut repaired = bytes.to_vec();
    let (mut rest, mut offset) = (&mut repaired[..], 0i64);
    while rest.len() >= HEADER_BYTES {
        let told = i32::from_be_bytes([rest[8], rest[9], rest[10], rest[11]]);
        let told = usize::try_from(told).unwrap_or_default() + UNCOUNTED_BYTES;
        let batch;
        (batch, rest) = rest.split_at_mut(told.clamp(HEADER_BYTES, rest.len()));
        let counted = (batch.len() - UNCOUNTED_BYTES) as i32;
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        batch[8..12].copy_from_slice(&counted.to_be_bytes());
        batch[16] = 2;
        let checksum = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
        let last = i32::from_be_bytes([batch[23], batch[24], batch[25], batch[26]]);
        offset = offset.saturating_add(i64::from(last)).saturating_add(1);
    }
    repaired
}
