// Curator's own tests, from its test jars. Each test starts its own server, through TestingServer.java.

import { delimiter, join } from 'node:path'
import { java } from '../program.ts'
import { externalSuite, type Suite } from '../suite.ts'

/** Test classes by package, without the prefix `Test`. exclusions.ts explains which are missing. */
type Classes = Readonly<Record<string, string>>

const recipeClasses: Classes = {
  'recipes.atomic': 'CachedAtomicCounter DistributedAtomicLong',
  'recipes.barriers': 'DistributedBarrier DistributedDoubleBarrier',
  'recipes.cache': `CuratorCache CuratorCacheBridge CuratorCacheEdges CuratorCacheEventOrdering CuratorCacheWrappers
    NodeCache PathChildrenCache PathChildrenCacheEventOrdering TreeCache TreeCacheEventOrdering
    TreeCacheIteratorAndSize TreeCacheRandomTree WrappedNodeCache`,
  'recipes.leader':
    'LeaderAcls LeaderLatch LeaderSelector LeaderSelectorParticipants LeaderSelectorWithExecutor',
  'recipes.locks': `InterProcessMultiMutex InterProcessMutex InterProcessReadWriteLock InterProcessSemaphore
    InterProcessSemaphoreMutex LockACLs`,
  'recipes.nodes':
    'GroupMember PersistentEphemeralNode PersistentEphemeralNodeListener PersistentNode',
  'recipes.queue': `BoundedDistributedQueue DistributedDelayQueue DistributedIdQueue DistributedPriorityQueue
    DistributedQueue QueueSharder SimpleDistributedQueue`,
  'recipes.shared': 'SharedCount',
  'recipes.watch': 'PersistentWatcher',
}

/** The classes that exercise requests, ACLs and watches, rather than only the client's own logic. */
const frameworkClasses: Classes = {
  imps: `Create CreateReturningStat Delete EnabledSessionExpiredState EnsureContainers ExistsBuilder Framework SetData
    TransactionsNew WatcherRemovalManager WatchesBuilder`,
}

export const curatorRecipes = suiteOf(recipeClasses)
export const curatorFramework = suiteOf(frameworkClasses)

function suiteOf(classes: Classes): Suite {
  const classNames = Object.entries(classes).flatMap(([name, list]) =>
    list.split(/\s+/).map(each => `${name}.Test${each}`),
  )
  return externalSuite(({ tools }, names) => [
    ...java,
    '-Xmx512m',
    '-cp',
    [join(tools, 'classes'), join(tools, 'curator/*')].join(delimiter),
    'CuratorTests',
    ...(names === undefined ? ['list', ...classNames] : ['run', ...names]),
  ])
}
