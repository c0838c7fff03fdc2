// The range of feature levels that this release supports. state/feature-level.ts says what each level adds.

/** The level of versions from before feature levels. */
export const firstFeatureLevel = 1
/** The level of this version. */
export const featureLevel = 35
