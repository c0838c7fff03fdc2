// What the broker and its clients share about verifiable topics (docs/develop/verifiable.md).

/** The topic setting that makes a topic verifiable. */
export const verifiableConfigKey = 'logloom.verifiable'
