// The loglet conformance suite for the block loglet on the simulated store, with and without a sequencer, and with
// grouped blocks.

import { describe, it } from 'vitest'
import type { Sequencing } from '../../../loglets/block/sequencing.ts'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'
import { splitAnywhere } from '../../support/loglets/block/split-anywhere.ts'
import { logletsOver, runStoreConformance } from '../../support/loglets/block/store-conformance.ts'
import { LocalNet } from '../native/local-net.ts'

const stores = new Map<string, SimBlockStore>()

function open(root: string, blockBytes = 256 << 10): SimBlockStore {
  const store = stores.get(root) ?? new SimBlockStore({ blockBytes })
  stores.set(root, store)
  return store
}

/** The first provider of each test runs on n1, the preferred sequencer; each other provider has its own node. */
function sequencings(): () => Sequencing {
  const net = new LocalNet()
  const members: { readonly node: string; readonly incarnation: string }[] = []
  return () => {
    const self = `n${members.length + 1}`
    const incarnation = `${self}-1`
    members.push({ node: self, incarnation })
    return { net: net.endpoint(self), self, incarnation, members: () => members }
  }
}

runStoreConformance('the simulated store', open, { describe, it })
// With this target size, even a block of 2 bytes is grouped.
runLogletConformance(
  'a block loglet with grouped blocks',
  logletsOver(root => open(root, 1024), undefined, splitAnywhere),
  { describe, it },
)
runLogletConformance(
  'a block loglet with a remote sequencer',
  () => logletsOver(open, sequencings())(),
  { describe, it },
)
