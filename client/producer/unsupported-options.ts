// Options and record fields that other libraries have, each with what to use instead.

import { idempotencyKeys, type Unsupported } from '../base/check-options.ts'

const unsupportedAnywhere: Unsupported = [
  [
    /^(delay|schedule|notbefore)|^((run|send|deliver|start|process|due|visible)?(at|after|in)(ms|time)?|when)$/i,
    'to write a record later, use client.jobs(topic).add(value, { delayMs }) or { at }',
  ],
  [/^(cron|repeat|every)/i, 'use client.jobs(topic).repeat(id, value, { cron }) or { everyMs }'],
  [/^(ttl|expir)/i, "set the topic's retention.ms, or use table.put(key, value, { ttlMs })"],
  [/^jobid/i, 'to add a job once, use client.jobs(topic).add(value, { id })'],
  idempotencyKeys,
  [/^dedup/i, idempotencyKeys[1]],
  [/^priority$/i, 'use a topic for each priority'],
]

export const unsupportedSendOptions: Unsupported = [
  ...unsupportedAnywhere,
  [
    /^(key|value|headers?|timestamp)$/i,
    'put it in the record, as in { key, value, headers, timestamp }',
  ],
]

export const unsupportedRecordFields: Unsupported = [
  ...unsupportedAnywhere,
  [/^expect/i, 'pass expect as an option of producer.send or producer.sendBatch'],
]
