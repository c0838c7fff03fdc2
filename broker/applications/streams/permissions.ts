// Authorization rules for streams (protocol.md 18). A stream has the permissions of its topic, `/NAME`.

import type { Access } from '../../core/security/authorizer.ts'
import { requireWrite } from '../../core/security/record-key.ts'
import type { Rule } from '../../service/permissions.ts'
import type { Append, NewStream } from './service.ts'

export const mayCreate: Rule<Pick<NewStream, 'topic' | 'initial'>> = (access, request) => {
  access.requireCreate(request.topic)
  if (request.initial !== undefined) requireAppend(access, request.topic, request.initial.close)
}

/**
 * `alter` allows only closing, so that a reader can stop a writer but cannot write in its name, not even a reason. A
 * grant with a key does not allow closing, because its holder shares the stream with other senders.
 */
export const mayAppend: Rule<Append & { readonly topic: string }> = (access, request) => {
  const { topic, values, key, close } = request
  const isStop = close === 'ended' && values.length === 0
  if (!isStop || !access.may('topic', topic, 'alter')) requireAppend(access, topic, close, key)
}

function requireAppend(
  access: Access,
  topic: string,
  close: Append['close'],
  key?: Uint8Array,
): void {
  if (close === undefined) requireWrite(access, topic)?.require(key)
  else access.require('topic', topic, 'write')
}
