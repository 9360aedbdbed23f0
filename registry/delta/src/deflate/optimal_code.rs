//! The shortest prefix code for given frequencies, with a limit on the length of its words.
//!
//! There are usually several such codes. How ties are decided here is part of the format of deltas.

/// What is taken first if a symbol and a pair of subtrees are equally frequent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ties {
    /// Gives the codes of Go's `compress/flate`.
    PairFirst,
    /// Gives the codes of recent versions of `klauspost/compress`, and nearly those of zlib.
    LeafFirst,
}

/// The length of the word of each symbol, or 0 for a symbol that does not occur. `N` must be at most `2 ^ max_bits`.
pub(super) fn optimal_lengths<const N: usize>(frequencies: &[u32; N], max_bits: u8, ties: Ties) -> [u8; N] {
    let occurring = frequencies.iter().zip(0_u16..).filter(|(frequency, _)| **frequency > 0);
    let mut keys: Vec<u64> =
        occurring.map(|(frequency, symbol)| u64::from(*frequency) << 16 | u64::from(symbol)).collect();
    keys.sort_unstable();
    let leaves: Vec<u32> = keys.iter().map(|key| (key >> 16) as u32).collect();

    let mut depths = huffman(&leaves, ties);
    if depths.iter().any(|depth| *depth > max_bits) {
        depths = package_merge(&leaves, max_bits);
    }

    let mut lengths = [0; N];
    for (key, depth) in keys.iter().zip(depths) {
        lengths[usize::from(*key as u16)] = depth;
    }
    lengths
}

/// The depths of sorted leaves in a Huffman tree. Pairs arise in the order of their weights, so two queues replace a heap.
fn huffman(leaves: &[u32], ties: Ties) -> Vec<u8> {
    let count = leaves.len();
    if count < 2 {
        return vec![1; count];
    }

    // The nodes are the leaves and then the pairs.
    let mut parents = vec![0; 2 * count - 1];
    let mut pairs = vec![u32::MAX; count - 1];
    let mut next_leaf = 0;
    let mut next_pair = 0;
    for parent in 0..count - 1 {
        let mut weight = 0;
        for _ in 0..2 {
            let leaf = leaves.get(next_leaf).copied().unwrap_or(u32::MAX);
            let pair = pairs[next_pair];
            let takes_leaf = leaf < pair || (leaf == pair && ties == Ties::LeafFirst);

            parents[if takes_leaf { next_leaf } else { count + next_pair }] = count + parent;
            weight += leaf.min(pair);
            next_leaf += usize::from(takes_leaf);
            next_pair += usize::from(!takes_leaf);
        }
        pairs[parent] = weight;
    }

    let mut depths = vec![0; parents.len()];
    for node in (0..parents.len() - 1).rev() {
        depths[node] = depths[parents[node]] + 1;
    }
    depths.truncate(count);
    depths
}

/// The depths of sorted leaves in the best tree of limited depth, by the algorithm of Larmore and Hirschberg.
fn package_merge(leaves: &[u32], max_bits: u8) -> Vec<u8> {
    let mut rows = vec![Row::merge(leaves, &[])];
    while rows.len() < max_bits.into() {
        rows.push(Row::merge(leaves, &rows[rows.len() - 1].weights));
    }

    // A leaf gets a bit for each row in which it is among the items that are used.
    let mut depths = vec![0; leaves.len()];
    let mut used = 2 * leaves.len() - 2;
    for row in rows.iter().rev() {
        let used_leaves = usize::from(row.leaves_before[used]);
        for depth in &mut depths[..used_leaves] {
            *depth += 1;
        }
        used = 2 * (used - used_leaves);
    }
    depths
}

/// The leaves and the pairs of the row below, the lightest first.
#[derive(Debug)]
struct Row {
    weights: Vec<u32>,
    /// For each item and for the end, how many items before it are leaves.
    leaves_before: Vec<u16>,
}

impl Row {
    fn merge(leaves: &[u32], below: &[u32]) -> Self {
        let pairs: Vec<u32> = below.chunks_exact(2).map(|pair| pair[0] + pair[1]).collect();
        let size = leaves.len() + pairs.len();
        let mut row = Self { weights: vec![0; size], leaves_before: vec![0; size + 1] };

        let mut taken_leaves = 0;
        for index in 0..size {
            let leaf = leaves.get(taken_leaves).copied().unwrap_or(u32::MAX);
            let pair = pairs.get(index - taken_leaves).copied().unwrap_or(u32::MAX);
            taken_leaves += usize::from(leaf < pair);
            row.weights[index] = leaf.min(pair);
            row.leaves_before[index + 1] = taken_leaves as u16;
        }
        row
    }
}
