// Certificate expiry warnings, and how soon an unusable certificate is reported.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { Certificate } from '../../../../broker/core/security/certificate.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'

const authority = new TestCa()
const directory = suiteDirectory()
const hourMs = 3_600_000
const reloadMs = 10_000

function open(times: object = {}, errors: string[] = []): Certificate {
  const issued = authority.issue({ names: ['localhost'], ...times })
  const files = { certSetting: 'tlsCertFile', ...writeCertificate(directory, 'own', issued) }
  const error = (_: object, message: string): void => {
    errors.push(message)
  }
  const certificate = Certificate.open('clients', files, reloadMs, { ...silentLogger, error })
  onTestFinished(() => certificate.close())
  return certificate
}

it('health shows a note a week before expiry, and is degraded in the last two days', () => {
  const certificate = open()
  const levelsWith = (hoursLeft: number): readonly string[] =>
    certificate.findings(certificate.expiresAt - hoursLeft * hourMs).map(({ level }) => level)
  expect([200, 160, 50, 47, 0, -1].map(levelsWith)).toEqual([
    [],
    ['note'],
    ['note'],
    ['degraded'],
    ['degraded'],
    ['degraded'],
  ])
})

it('a one-day certificate does not degrade health for its whole lifetime', () => {
  const now = Date.now()
  const life = { notBefore: new Date(now - hourMs), notAfter: new Date(now + 23 * hourMs) }
  const levels = open(life).findings(now)
  expect(levels.map(({ level }) => level)).toEqual(['note'])
})

it('an unusable file is reported at the check that finds it, not at the next one', () => {
  vi.useFakeTimers()
  onTestFinished(() => {
    vi.useRealTimers()
  })
  const errors: string[] = []
  open({}, errors)
  writeFileSync(join(directory, 'own.crt'), 'nonsense')
  vi.advanceTimersByTime(reloadMs)
  expect(errors).toEqual([])
  vi.advanceTimersByTime(reloadMs / 2)
  expect(errors).toEqual(['ignoring the new certificate'])
})

it('a certificate that is not valid yet is reported once, and not rechecked every second', () => {
  vi.useFakeTimers()
  onTestFinished(() => {
    vi.useRealTimers()
  })
  const errors: string[] = []
  const certificate = open({}, errors)
  const early = authority.issue({
    names: ['localhost'],
    notBefore: new Date(Date.now() + hourMs),
    notAfter: new Date(Date.now() + 90 * 24 * hourMs),
  })
  writeCertificate(directory, 'own', early)
  vi.advanceTimersByTime(2 * reloadMs)
  expect(errors).toEqual(['ignoring the new certificate'])
  expect(certificate.findings(Date.now()).map(({ level }) => level)).toEqual(['degraded'])
  // Only the regular check is left.
  expect(vi.getTimerCount()).toBe(1)
  vi.advanceTimersByTime(5 * reloadMs)
  expect(errors.length).toBe(1)
})
