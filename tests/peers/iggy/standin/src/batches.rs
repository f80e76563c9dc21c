//! Changes the headers of encoded batches.

use bytes::Bytes;
use iggy_binary_protocol::batch::{BATCH_HEADER_SIZE, BatchHeader};

/// A copy of whole batches, with valid checksums.
pub fn with_headers(batches: &[u8], change: impl Fn(&mut BatchHeader)) -> Bytes {
    let mut batches = batches.to_vec();
    let mut rest = batches.as_mut_slice();
    while !rest.is_empty() {
        let mut header = BatchHeader::decode(rest).expect("a batch");
        change(&mut header);
        header.batch_checksum = header.checksum_for_blob(&rest[BATCH_HEADER_SIZE..header.total_size()]);
        header.encode_into(&mut rest[..BATCH_HEADER_SIZE]);
        rest = &mut rest[header.total_size()..];
    }
    batches.into()
}
