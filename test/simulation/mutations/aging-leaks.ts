// Planted leaks that the aging test must find.

import type { Substitution } from './plant.ts'

export interface PlantedLeak extends Substitution {
  /** The quantity that must be reported. */
  readonly quantity: string
}

export const plantedLeaks: readonly PlantedLeak[] = [
  {
    name: 'a file: the note of an installed loglet is renamed instead of deleted',
    file: 'loglets/metastore/file.ts',
    find: 'private async deleteNote(id: string): Promise<void> {',
    replace: `private async deleteNote(id: string): Promise<void> {
      const note = this.dir + '/notes/' + id + '.json'
      if (await this.disk.exists(note)) await this.disk.rename(note, this.dir + '/' + id + '.old')`,
    quantity: 'file metastore/#-#.old',
  },
  {
    name: 'a metric series: deleted topics keep their counters',
    file: 'broker/core/stats/stats.ts',
    find: 'this.traffic.delete(name)',
    replace: 'continue',
    quantity: 'metric logloom_produce_records_total',
  },
  {
    name: 'memory: closed loglets stay listed',
    file: 'loglets/virtual-log/chain-view.ts',
    find: 'this.leaving.delete(id)',
    replace: 'id',
    quantity: 'heap ChainView.leaving',
  },
]
