// How changes to jobs are merged into requests.
//
// A merged request usually blocks later ones, because after a rejection its units must be resent first. Jobs with
// different ids have no order. Two requests that only add such jobs may be in flight, so that the client builds one
// while the broker handles the other.

import { jobActionsMax } from '../../wire/jobs.ts'
import type { MergePolicy, QueuedUnit } from '../producer/publish-merger.ts'

/** Fewer adds are not worth a second request. */
const splitUnitsMin = 48

export const jobMergePolicy: MergePolicy = (waiting, requests, isBlocked) => {
  if (requests.size === 0) {
    const isSplit = waiting.length >= splitUnitsMin && waiting.slice(0, splitUnitsMin).every(isAdd)
    return isSplit ? waiting.length / 2 : Infinity
  }
  if (!isBlocked) return Infinity
  const [sent = []] = requests
  if (requests.size > 1 || waiting[0] === undefined || !isAdd(waiting[0]) || !sent.every(isAdd))
    return 0
  const ids = new Set(sent.map(idOf))
  ids.delete(undefined)
  const next = waiting.slice(0, jobActionsMax)
  const end = next.findIndex(unit => !isAdd(unit) || ids.has(idOf(unit)))
  return end < 0 ? next.length : end
}

/** Whether the unit adds one job, and does nothing else. */
function isAdd({ fields: { jobs, tables, records, ack, commit } }: QueuedUnit): boolean {
  return (
    jobs?.length === 1 &&
    jobs[0]?.['type'] === 'add' &&
    !tables?.length &&
    !records &&
    !ack &&
    !commit
  )
}

const idOf = ({ fields }: QueuedUnit): unknown => fields.jobs?.[0]?.['id']
