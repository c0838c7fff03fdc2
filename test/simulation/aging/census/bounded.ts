// Owners in the heap that may grow, because the test does not reach their bound. Each entry names that bound.

export const boundedOwners: Readonly<Record<string, string>> = {
  'ByteCache.entries': 'its bytesMax, and the memory budget',
  'CrashLoops.disconnects': 'groupsMax',
  'FetchSessionCache.sessions': 'sessionsMax',
  'FetchSessionCache.detached': 'sessionsMax',
  'HashChecks.samples': 'samplesMax',
  'IdempotencyMarkers.partitions': 'keysPerPartitionMax',
  'Inventory.revised': 'removedMax',
  'LoadEvents.events': 'eventsKept',
  'variable keyCache': 'the 4,096 slots of msgpackr',
  'variable compiled': 'compiledMax, for the patterns of groups',

  'JobClient.#opened': 'openTopicsMax',
  'RevisionTracker.#tables': 'tablesMax',
  'RouteCache.#entries': 'routesMax',
  'MetadataCache.#retained': 'routesMax',
  'MetadataCache.#unretained': 'unretainedTopicsMax',
  'MetadataCache.#counts': 'routesMax and unretainedTopicsMax',
  'MetadataCache.#bytesMax': 'routesMax and unretainedTopicsMax',

  'variable agingSamples': "the test's periodsMax",
  'Counts.details': "the test's periodsMax",
}
