//! Counts under-replicated partitions by the size of their ISR. So the number below a `min.insync.replicas` is known
//! without a look at any partition, also when that setting changes.

use crate::partitions::Partition;

/// ISRs of this size and larger ones are counted together.
const LARGEST: usize = 7;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IsrSizes {
    by_size: [u32; LARGEST + 1],
    /// The partitions that have a leader, but fewer replicas in sync than their assumed minimum.
    below_assumed: u32,
}

/// What is counted of one under-replicated partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ShortIsr {
    size: usize,
    is_below_assumed: bool,
}

impl ShortIsr {
    #[inline]
    pub(super) fn of(partition: &Partition) -> Option<ShortIsr> {
        partition.short_isr_size().map(|size| ShortIsr {
            size,
            is_below_assumed: (1..partition.assumed_min_isr()).contains(&size),
        })
    }
}

impl IsrSizes {
    /// Returns the sizes of one partition.
    #[inline]
    pub(super) fn one(isr: ShortIsr) -> IsrSizes {
        let mut sizes = IsrSizes::default();
        sizes.by_size[isr.size.min(LARGEST)] = 1;
        sizes.below_assumed = isr.is_below_assumed.into();
        sizes
    }

    #[inline]
    pub(super) fn add(&mut self, other: IsrSizes) {
        let pairs = self.by_size.iter_mut().zip(other.by_size);
        pairs.for_each(|(a, b)| *a += b);
        self.below_assumed += other.below_assumed;
    }

    #[inline]
    pub(super) fn subtract(&mut self, other: IsrSizes) {
        let pairs = self.by_size.iter_mut().zip(other.by_size);
        pairs.for_each(|(a, b)| *a -= b);
        self.below_assumed -= other.below_assumed;
    }

    /// Returns the number of partitions with fewer replicas in sync.
    #[inline]
    pub(super) fn below(&self, size: usize) -> u64 {
        self.by_size.iter().take(size).copied().map(u64::from).sum()
    }

    pub(super) fn below_assumed(&self) -> u64 {
        self.below_assumed.into()
    }

    pub(super) fn total(&self) -> u64 {
        self.below(usize::MAX)
    }
}
