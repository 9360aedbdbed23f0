//! Decodes the tokens of a block with tables.

use super::bits::{BitReader, low_bits};
use super::code::{self, Code, END_OF_BLOCK, LONG_SYMBOL, Meaning, Word};
use super::{Sink, Token, Unreadable};

/// What a code word decodes to.
#[derive(Debug, Clone, Copy, Default)]
#[repr(align(8))]
struct Entry {
    first: u16,
    word_bits: u8,
    /// With the extra bits.
    total_bits: u8,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    #[default]
    Invalid,
    /// A literal, or a symbol of a code that has only one kind.
    Value,
    Length,
    /// The lengths from 227 to 258.
    LongLength,
    EndOfBlock,
    /// The word is longer than the index. `first` is where its table begins in `Table::long`.
    Long,
}

impl Entry {
    fn new(word: Word, meaning: Meaning, kind: Kind) -> Self {
        let total_bits = (word.length + meaning.extra_bits) as u8;
        Self { first: meaning.first as u16, word_bits: word.length as u8, total_bits, kind }
    }

    #[inline]
    fn value(self, bits: u64) -> usize {
        usize::from(self.first) + (low_bits(bits, self.total_bits.into()) >> self.word_bits) as usize
    }
}

/// Finds the entry for the next bits. Longer words than the index of `SIZE` entries take a second step.
#[derive(Debug)]
struct Table<const SIZE: usize> {
    short: [Entry; SIZE],
    long: Vec<Entry>,
}

impl<const SIZE: usize> Table<SIZE> {
    const INDEX_BITS: u32 = SIZE.ilog2();
    const LONG_SIZE: usize = (1 << code::MAX_CODE_BITS) / SIZE;

    fn new(lengths: &[u8], entry_of: impl Fn(Word) -> Entry) -> Self {
        let mut table = Self { short: [Entry::default(); SIZE], long: Vec::new() };
        for word in code::words(lengths) {
            let entry = entry_of(word);
            if word.length <= Self::INDEX_BITS {
                fill(&mut table.short, word.bits, word.length, entry);
            } else {
                let long = table.long_table(word.bits as usize % SIZE);
                fill(long, word.bits >> Self::INDEX_BITS, word.length - Self::INDEX_BITS, entry);
            }
        }
        table
    }

    fn long_table(&mut self, index: usize) -> &mut [Entry] {
        if self.short[index].kind != Kind::Long {
            self.short[index] = Entry { first: self.long.len() as u16, kind: Kind::Long, ..Entry::default() };
            self.long.resize(self.long.len() + Self::LONG_SIZE, Entry::default());
        }
        &mut self.long[usize::from(self.short[index].first)..][..Self::LONG_SIZE]
    }

    #[inline]
    fn entry(&self, bits: u64) -> Entry {
        let entry = self.short[bits as usize % SIZE];
        if entry.kind == Kind::Long {
            return self.long[usize::from(entry.first) + (bits >> Self::INDEX_BITS) as usize % Self::LONG_SIZE];
        }
        entry
    }
}

/// Sets all entries whose index ends in a word.
fn fill(entries: &mut [Entry], bits: u32, length: u32, entry: Entry) {
    for slot in entries[bits as usize..].iter_mut().step_by(1 << length) {
        *slot = entry;
    }
}

/// Decodes the code in which a block header writes its code lengths.
#[derive(Debug)]
pub(super) struct SymbolDecoder(Table<128>);

impl SymbolDecoder {
    pub fn new(lengths: &[u8]) -> Self {
        Self(Table::new(lengths, |word| Entry::new(word, Meaning { first: word.symbol, extra_bits: 0 }, Kind::Value)))
    }

    pub fn symbol(&self, reader: &mut BitReader<'_>) -> Result<usize, Unreadable> {
        let entry = self.0.entry(reader.peek());
        if entry.kind != Kind::Value {
            return Err(Unreadable::Invalid);
        }
        reader.take(entry.word_bits.into())?;
        Ok(entry.first.into())
    }
}

/// The most bits of a token: two code words and their extra bits.
const MAX_TOKEN_BITS: usize = 48;

#[derive(Debug)]
pub(super) struct TokenDecoder {
    literals: Table<1024>,
    distances: Table<256>,
}

/// How far [`TokenDecoder::decode`] has come.
#[derive(Debug)]
pub(super) struct Decoded {
    pub tokens: usize,
    /// `Ok` if the block has ended.
    pub end: Result<(), Unreadable>,
}

impl TokenDecoder {
    pub fn new(code: &Code) -> Self {
        let literals = Table::new(&code.literals, |word| match (word.symbol, code::shapes_of(word.symbol)) {
            (END_OF_BLOCK, _) => Entry::new(word, Meaning { first: 0, extra_bits: 0 }, Kind::EndOfBlock),
            (_, None) => Entry::default(),
            (..END_OF_BLOCK, Some(meaning)) => Entry::new(word, meaning, Kind::Value),
            (LONG_SYMBOL, Some(meaning)) => Entry::new(word, meaning, Kind::LongLength),
            (_, Some(meaning)) => Entry::new(word, meaning, Kind::Length),
        });
        let distances = Table::new(&code.distances, |word| {
            code::distances_of(word.symbol)
                .map_or_else(Entry::default, |meaning| Entry::new(word, meaning, Kind::Value))
        });
        Self { literals, distances }
    }

    /// Decodes at most `max_tokens`. The reader stays before the first token that is invalid or incomplete.
    pub fn decode(&self, source: &mut BitReader<'_>, max_tokens: usize, sink: &mut impl Sink) -> Decoded {
        // A copy stays in registers.
        let mut reader = *source;
        let end_position = 8 * reader.bytes.len();
        let mut tokens = 0;

        let end = loop {
            if tokens == max_tokens {
                break Err(Unreadable::Incomplete);
            }
            let Some((token, bit_count)) = self.next(reader.peek()) else {
                break Err(if reader.remaining() < MAX_TOKEN_BITS {
                    Unreadable::Incomplete
                } else {
                    Unreadable::Invalid
                });
            };
            if reader.position + bit_count > end_position {
                break Err(Unreadable::Incomplete);
            }

            reader.position += bit_count;
            let Some(token) = token else { break Ok(()) };
            sink.token(token);
            tokens += 1;
        };

        *source = reader;
        Decoded { tokens, end }
    }

    /// The token at the start of `bits`, or none for the end of the block, and its number of bits.
    #[inline]
    fn next(&self, bits: u64) -> Option<(Option<Token>, usize)> {
        let entry = self.literals.entry(bits);
        let shape = match entry.kind {
            Kind::Value => return Some((Some(Token::literal(entry.first as u8)), entry.total_bits.into())),
            Kind::Length => entry.value(bits),
            Kind::LongLength => entry.value(bits) + usize::from(entry.value(bits) + 1 == Token::ODD_LENGTH),
            Kind::EndOfBlock => return Some((None, entry.total_bits.into())),
            Kind::Invalid | Kind::Long => return None,
        };

        let bits = bits >> entry.total_bits;
        let distance = self.distances.entry(bits);
        let token = Token::back_reference(shape, distance.value(bits));
        (distance.kind == Kind::Value).then_some((Some(token), usize::from(entry.total_bits + distance.total_bits)))
    }
}
