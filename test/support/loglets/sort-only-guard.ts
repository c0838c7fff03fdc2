import type { DiskGuard } from '../../../loglets/file/file-loglet.ts'
import type { SortableFiles } from '../../../loglets/file/sorted/sortable-files.ts'

/** Collects the sortable files of a provider's loglets, and leaves their appends alone. */
export function sortOnlyGuard(sortable: Set<SortableFiles>): DiskGuard {
  return {
    admit: () => undefined,
    onNoSpace: () => undefined,
    releaseReserve: async () => {},
    checkMounted: async () => {},
    sortable,
  }
}
