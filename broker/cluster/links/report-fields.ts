// Reads the fields of another node's report. A missing or malformed field is empty, since releases differ in theirs.

import type { Message, MessageValue } from '../../../loglets/ports/net.ts'

export function asNumber(value: MessageValue | undefined): number {
  return typeof value === 'number' ? value : 0
}

export function asMap(value: MessageValue | undefined): Message {
  return typeof value === 'object' && value !== null ? (value as Message) : {}
}

export function asList(value: MessageValue | undefined): readonly MessageValue[] {
  return Array.isArray(value) ? (value as readonly MessageValue[]) : []
}

export function strings(value: MessageValue | undefined): readonly string[] {
  return asList(value).filter(each => typeof each === 'string')
}
