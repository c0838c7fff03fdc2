import { setTimeout as sleep } from 'node:timers/promises'
import { type Listening, scrape, sumOf, valueOf } from '../metrics-page.ts'
import { until } from '../until.ts'

/** Frequent scrapes would keep the broker busy, and so pause its sorter. */
const pollMs = 500

/** Waits until the broker has sorted at least so many files since its start, and has no backlog. */
export async function untilSorted(broker: Listening, filesMin: number): Promise<void> {
  await until(async () => {
    await sleep(pollMs)
    const page = await scrape(broker)
    const sorted = valueOf(page, 'logloom_sort_files_total{outcome="sorted"}')
    return sorted >= filesMin && sumOf(page, 'logloom_sort_backlog_bytes') === 0
  })
}
