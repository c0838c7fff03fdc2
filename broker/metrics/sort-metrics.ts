// What this process has sorted. The backlog is a metric of each log directory (log-dir-metrics.ts).

import type { FileSorter } from '../../loglets/file/sorted/file-sorter.ts'
import type { Families } from './families.ts'

export interface SortSources {
  readonly sorter?: Pick<FileSorter, 'outcomes' | 'writtenBytes'> | undefined
}

export function sortMetrics(families: Families, { sorter }: SortSources): void {
  families.counter(
    'logloom_sort_files_total',
    'Log files that were examined for sorting, by outcome',
    ['outcome'],
    () => Object.entries(sorter?.outcomes ?? {}).map(([outcome, count]) => [{ outcome }, count]),
  )
  families.counter(
    'logloom_sort_written_bytes_total',
    'Bytes written to the sorted copies of log files',
    [],
    () => [[{}, sorter?.writtenBytes ?? 0]],
  )
}
