//! Counts under-replicated partitions by the size of their ISR. So the number below a `min.insync.replicas` is known
//! without a look at any partition, also when that setting changes.

/// ISRs of this size and larger ones are counted together.
const LARGEST: usize = 7;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IsrSizes([u32; LARGEST + 1]);

impl IsrSizes {
    /// Returns the sizes of one partition.
    #[inline]
    pub(super) fn one(size: usize) -> IsrSizes {
        let mut sizes = IsrSizes::default();
        sizes.0[size.min(LARGEST)] = 1;
        sizes
    }

    #[inline]
    pub(super) fn add(&mut self, other: IsrSizes) {
        self.0.iter_mut().zip(other.0).for_each(|(a, b)| *a += b);
    }

    #[inline]
    pub(super) fn subtract(&mut self, other: IsrSizes) {
        self.0.iter_mut().zip(other.0).for_each(|(a, b)| *a -= b);
    }

    /// Returns the number of partitions with fewer replicas in sync.
    #[inline]
    pub(super) fn below(&self, size: usize) -> u64 {
        self.0.iter().take(size).copied().map(u64::from).sum()
    }

    pub(super) fn total(&self) -> u64 {
        self.below(usize::MAX)
    }
}
