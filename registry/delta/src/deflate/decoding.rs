//! Decodes the tokens of a block with tables.

use super::bits::BitReader;
use super::code::{self, Code, END_OF_BLOCK, LONG_SYMBOL, Meaning, Word};
use super::{Sink, Token, Unreadable};

/// What a code word decodes to.
#[derive(Debug, Clone, Copy, Default)]
#[repr(align(8))]
struct Entry {
    first: u16,
    extra_mask: u16,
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
        Self {
            first: meaning.first as u16,
            extra_mask: (1 << meaning.extra_bits) - 1,
            word_bits: word.length as u8,
            total_bits,
            kind,
        }
    }

    #[inline]
    fn value(self, bits: u64) -> usize {
        usize::from(self.first) + usize::from((bits >> self.word_bits) as u16 & self.extra_mask)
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
    fn short_entry(&self, bits: u64) -> Entry {
        self.short[bits as usize % SIZE]
    }

    fn entry(&self, bits: u64) -> Entry {
        let entry = self.short_entry(bits);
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
const BATCH_TOKENS: usize = 512;

#[derive(Debug)]
pub(super) struct TokenDecoder {
    literals: Table<2048>,
    distances: Table<512>,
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
    pub fn decode(&self, reader: &mut BitReader<'_>, max_tokens: usize, sink: &mut dyn Sink) -> Decoded {
        let mut batch = [Token::literal(0); BATCH_TOKENS];
        let mut tokens = 0;

        loop {
            let room = BATCH_TOKENS.min(max_tokens - tokens);
            let count = self.decode_common(reader, &mut batch[..room]);
            sink.tokens(&batch[..count]);
            tokens += count;

            if tokens == max_tokens {
                return Decoded { tokens, end: Err(Unreadable::Incomplete) };
            }
            match self.decode_any(reader) {
                Ok(Some(token)) => sink.tokens(&[token]),
                end => return Decoded { tokens, end: end.map(|_| ()) },
            }
            tokens += 1;
        }
    }

    /// Decodes tokens with short code words, which are nearly all, and returns their number. Most of the time is spent here.
    #[inline(never)]
    fn decode_common(&self, reader: &mut BitReader<'_>, batch: &mut [Token]) -> usize {
        let mut position = reader.position;
        let mut entry = self.literals.short_entry(reader.peek());
        let mut count = 0;

        // The next entry comes from the bits that are loaded already, so its lookup and the next load run at the same time.
        while let Some(slot) = batch.get_mut(count)
            && let Some(word) = reader.bytes.get(position / 8..position / 8 + 8).and_then(<[u8]>::first_chunk)
        {
            let bits = u64::from_le_bytes(*word) >> (position % 8);
            let mut rest = bits >> entry.total_bits;

            if entry.kind == Kind::Value {
                *slot = Token::from_shape(entry.first);
            } else {
                let distance = self.distances.short_entry(rest);
                if entry.kind != Kind::Length || distance.kind != Kind::Value {
                    break;
                }
                *slot = Token::back_reference(entry.value(bits), distance.value(rest));
                position += usize::from(distance.total_bits);
                rest >>= distance.total_bits;
            }

            position += usize::from(entry.total_bits);
            entry = self.literals.short_entry(rest);
            count += 1;
        }

        reader.position = position;
        count
    }

    /// The next token, or `None` for the end of the block.
    fn decode_any(&self, reader: &mut BitReader<'_>) -> Result<Option<Token>, Unreadable> {
        let unreadable = if reader.remaining() < MAX_TOKEN_BITS { Unreadable::Incomplete } else { Unreadable::Invalid };
        let bits = reader.peek();
        let entry = self.literals.entry(bits);

        let shape = match entry.kind {
            Kind::Value => return reader.take(entry.total_bits.into()).map(|_| Some(Token::from_shape(entry.first))),
            Kind::EndOfBlock => return reader.take(entry.total_bits.into()).map(|_| None),
            Kind::LongLength if entry.value(bits) + 1 == Token::ODD_LENGTH => Token::ODD_LENGTH,
            Kind::Length | Kind::LongLength => entry.value(bits),
            Kind::Invalid | Kind::Long => return Err(unreadable),
        };

        let rest = bits >> entry.total_bits;
        let distance = self.distances.entry(rest);
        if distance.kind != Kind::Value {
            return Err(unreadable);
        }
        reader.take(u32::from(entry.total_bits + distance.total_bits))?;
        Ok(Some(Token::back_reference(shape, distance.value(rest))))
    }
}
