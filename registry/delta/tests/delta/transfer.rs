//! A sender and a receiver that have all layers in memory.

use roadstead_delta::{BaseRange, Decoder, DeltaError, Outline, Outliner, Plan};

pub fn outline(layer: &[u8]) -> Outline {
    let mut outliner = Outliner::new(layer.len() as u64);
    outliner.feed(layer);
    outliner.finish()
}

pub fn read<'a>(bases: &[&'a [u8]], ranges: &[BaseRange]) -> Vec<&'a [u8]> {
    ranges.iter().map(|BaseRange { base, range }| &bases[*base][range.start as usize..range.end as usize]).collect()
}

pub fn plans(target: &[u8], bases: &[&[u8]]) -> Vec<Plan> {
    let target = outline(target);
    let bases: Vec<Outline> = bases.iter().map(|base| outline(base)).collect();
    let bases: Vec<&Outline> = bases.iter().collect();
    (0..target.pieces()).map(|piece| Plan::new(&target, piece, &bases)).collect()
}

/// The frame of each piece.
pub fn frames(target: &[u8], bases: &[&[u8]]) -> Vec<Vec<u8>> {
    let encode = |plan: &Plan| {
        let range = plan.target_range();
        plan.encode(&target[range.start as usize..range.end as usize], &read(bases, &plan.base_ranges()))
    };
    plans(target, bases).iter().map(encode).collect()
}

pub struct Receiver<'a> {
    pub decoder: Decoder,
    pub restored: Vec<u8>,
    bases: &'a [&'a [u8]],
}

impl<'a> Receiver<'a> {
    pub fn new(target_size: usize, offset: usize, bases: &'a [&'a [u8]]) -> Self {
        let base_sizes: Vec<u64> = bases.iter().map(|base| base.len() as u64).collect();
        Self { decoder: Decoder::new(target_size as u64, offset as u64, &base_sizes), restored: Vec::new(), bases }
    }

    pub fn receive(&mut self, bytes: &[u8]) -> Result<(), DeltaError> {
        self.decoder.feed(bytes);
        while let Some(piece) = self.decoder.next_piece()? {
            let base_bytes = read(self.bases, &piece.base_ranges());
            self.restored.extend(piece.restore(&base_bytes)?);
        }
        Ok(())
    }
}

/// Checks that a delta restores the target, and returns its size as a share of the target.
pub fn share_sent(target: &[u8], bases: &[&[u8]]) -> f64 {
    let delta = frames(target, bases).concat();
    let mut receiver = Receiver::new(target.len(), 0, bases);
    receiver.receive(&delta).unwrap();

    assert!(receiver.decoder.is_complete());
    assert!(receiver.restored == target, "the delta restores other bytes");
    delta.len() as f64 / target.len() as f64
}
