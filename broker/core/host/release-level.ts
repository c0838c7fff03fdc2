// The feature levels that this release works with (state/feature-level.ts).

/** The level of the data of versions from before feature levels. */
export const firstFeatureLevel = 1
/** The last release. It is the oldest one that can share a cluster with this version. */
export const previousRelease = '0.24.0'
/** The level of `previousRelease`. The entry that opens a session finalizes at least this one. */
export const minimumLevel = 34
/** The level of this version. */
export const featureLevel = 37
