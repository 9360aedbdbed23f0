//! Deltas between registries: when they are used, what they have saved, and which layers serve as their bases. Pure.
//!
//! [`Deltas`] and [`Savings`] are a wire format and a disk format. The rules of [`crate::command`] apply.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use roadstead_types::digest::Digest;
use roadstead_types::display::display_size;
use roadstead_types::image_document::ImageDocument;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// A smaller layer always travels whole.
pub const MIN_LAYER_BYTES: u64 = 32 << 10;
/// How many of the newest images of a repository are searched for bases.
pub const MAX_EARLIER_IMAGES: usize = 32;
/// As many as a delta can have.
const MAX_PROPOSED_BASES: usize = 4;
/// Docker runs no image with more than 127 layers.
const MAX_LAYERS: usize = 128;

// What makes a layer a worse base, as a fraction by which its size could differ instead.
const OTHER_POSITION_PENALTY: f64 = 0.1;
const AGE_PENALTY: f64 = 0.005;
/// Two layers this close cannot be told apart by their sizes, so both become bases.
const TIE: f64 = 0.03;

/// Whether new layers arrive as deltas against the layers of an earlier image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Deltas {
    #[default]
    #[serde(alias = "Auto")]
    Auto,
    #[serde(alias = "Always")]
    Always,
    #[serde(alias = "Never")]
    Never,
}

impl Deltas {
    pub fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

/// The size of deltas, and of the layers that were restored from them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Savings {
    pub sent_bytes: u64,
    pub restored_bytes: u64,
}

impl Savings {
    pub const fn is_empty(&self) -> bool {
        self.restored_bytes == 0
    }

    pub const fn add(&mut self, other: Self) {
        self.sent_bytes = self.sent_bytes.saturating_add(other.sent_bytes);
        self.restored_bytes = self.restored_bytes.saturating_add(other.restored_bytes);
    }

    #[must_use]
    pub const fn since(self, before: Self) -> Self {
        Self {
            sent_bytes: self.sent_bytes.saturating_sub(before.sent_bytes),
            restored_bytes: self.restored_bytes.saturating_sub(before.restored_bytes),
        }
    }

    pub fn message(&self) -> Message {
        let sent = display_size(self.sent_bytes);
        let restored = display_size(self.restored_bytes);
        message!("sent {sent} for {restored}", "以 {sent} 傳送了 {restored}")
    }
}

impl fmt::Display for Savings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.message().fmt(f)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layer {
    pub digest: Digest,
    pub size: u64,
}

impl Layer {
    /// In the order of the manifest.
    pub fn all_of(document: &ImageDocument) -> Vec<Self> {
        document.layers.iter().take(MAX_LAYERS).map(|layer| Self { digest: layer.digest, size: layer.size }).collect()
    }
}

/// Returns the layers of a repository that a new one most probably resembles: see [`choose_bases`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindBases {
    pub repository: RepositoryName,
    pub layer: Layer,
    /// The layers of its image. If empty, a recent manifest of the repository that lists the layer tells them.
    pub image: Vec<Layer>,
    /// The tag that its image is going to get.
    pub tag: Option<Tag>,
}

/// One platform of an image that the receiver has.
#[derive(Clone, Debug)]
pub struct EarlierImage {
    /// How many images come before it: first those that the tag had, then the others from the newest on.
    pub age: usize,
    pub layers: Vec<Layer>,
}

/// A layer that could be a base.
struct Candidate {
    layer: Layer,
    /// Its image, as a place in the list and by its age.
    image: usize,
    age: usize,
    /// The layers of the new image that its image lacks.
    new_layers: usize,
    distance: f64,
}

/// Chooses the bases for a layer of an image. `stored` has the real size of each layer that the receiver can read.
///
/// The image that shares the most layers wins, since it has the same platform and the same ancestors. Among equals, size, position and
/// age decide. If several platforms of that image share as many, each gives a base.
pub fn choose_bases(
    layer: Layer,
    image: &[Layer],
    earlier: &[EarlierImage],
    stored: &BTreeMap<Digest, u64>,
) -> Vec<Layer> {
    let position = image.iter().position(|own| own.digest == layer.digest);
    let kept: BTreeSet<_> = image.iter().chain([&layer]).map(|own| own.digest).collect();

    let mut candidates = Vec::new();
    for (image, EarlierImage { age, layers }) in earlier.iter().enumerate() {
        let digests: BTreeSet<_> = layers.iter().map(|old| old.digest).collect();
        let new_layers = kept.difference(&digests).count();

        for (at, Layer { digest, .. }) in layers.iter().enumerate().filter(|(_, old)| !kept.contains(&old.digest)) {
            let Some(&size) = stored.get(digest).filter(|size| **size > 0) else { continue };
            let size_difference = 1.0 - size.min(layer.size) as f64 / size.max(layer.size) as f64;
            let moved = if position == Some(at) { 0.0 } else { OTHER_POSITION_PENALTY };
            let distance = new_layers as f64 + size_difference + moved + AGE_PENALTY * *age as f64;
            candidates.push(Candidate {
                layer: Layer { digest: *digest, size },
                image,
                age: *age,
                new_layers,
                distance,
            });
        }
    }

    candidates.sort_by(|one, other| one.distance.total_cmp(&other.distance));
    let Some(best) = candidates.first() else { return Vec::new() };
    let mut images = BTreeSet::new();
    let mut bases = Vec::new();
    for other in candidates.iter().filter(|other| other.age == best.age && other.new_layers == best.new_layers) {
        let is_wanted = images.insert(other.image) || other.distance < best.distance + TIE;
        if is_wanted && bases.len() < MAX_PROPOSED_BASES && !bases.contains(&other.layer) {
            bases.push(other.layer);
        }
    }
    bases
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layer(name: &str, size: u64) -> Layer {
        Layer { digest: Digest::of(name.as_bytes()), size }
    }

    /// The bases for the second layer of an image, if all layers are stored.
    fn bases(image: &[Layer], earlier: &[(usize, &[Layer])]) -> Vec<Layer> {
        let stored = earlier.iter().flat_map(|(_, layers)| *layers).map(|old| (old.digest, old.size)).collect();
        let earlier: Vec<_> =
            earlier.iter().map(|(age, layers)| EarlierImage { age: *age, layers: layers.to_vec() }).collect();
        choose_bases(image[1], image, &earlier, &stored)
    }

    #[test]
    fn the_image_with_the_same_ancestors_wins_over_a_newer_one_with_a_closer_size() {
        let new = [layer("amd64", 900), layer("new", 1000)];
        let other_platform = [layer("arm64", 900), layer("arm", 1000)];
        let same_platform = [layer("amd64", 900), layer("old", 700)];
        assert_eq!(bases(&new, &[(0, &other_platform), (9, &same_platform)]), [same_platform[1]]);
    }

    #[test]
    fn the_previous_build_wins_over_an_older_one_whose_size_is_closer_by_chance() {
        let new = [layer("base", 900), layer("7", 1000)];
        let previous = [layer("base", 900), layer("6", 996)];
        let older = [layer("base", 900), layer("3", 1000)];
        assert_eq!(bases(&new, &[(0, &previous), (3, &older)]), [previous[1]]);
    }

    #[test]
    fn a_layer_finds_its_predecessor_after_another_was_inserted_before_it() {
        let new = [layer("inserted", 10), layer("dependencies 2", 5100), layer("application 2", 100)];
        let old = [layer("dependencies 1", 5000), layer("application 1", 100)];
        assert_eq!(bases(&new, &[(0, &old)]), [old[0]]);
    }

    #[test]
    fn two_platforms_that_share_as_many_layers_are_both_proposed() {
        let new = [layer("certificates", 10), layer("new", 1000)];
        let one = [layer("certificates", 10), layer("one", 1000)];
        let other = [layer("certificates", 10), layer("other", 900)];
        assert_eq!(bases(&new, &[(0, &one), (0, &other)]), [one[1], other[1]]);
    }

    #[test]
    fn a_layer_that_is_not_stored_or_that_the_image_keeps_is_no_base() {
        let new = [layer("base", 1000), layer("new", 1000)];
        let earlier = [EarlierImage { age: 0, layers: vec![new[0], layer("lost", 1000)] }];
        assert_eq!(choose_bases(new[1], &new, &earlier, &[(new[0].digest, 1000)].into()), []);
    }
}
