// The console's topic tabs, groups, brokers and security pages in a real browser.

import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import type { Admin, Client, NewAclBinding } from '../../../client/index.ts'
import { send, storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { seriousViolations } from '../../support/browser/axe.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { ConsolePage } from './console-page.ts'
import { produceFlights } from './flights.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const topicTabs = ['partitions', 'settings', 'groups', 'acls'].map(tab => `topics/flights/${tab}`)
const securityTabs = ['acls', 'keys', 'users', 'quotas'].map(tab => `security/${tab}`)

describe.skipIf(isSkipped)(
  `administration in the console (needs ${chromiumPath})`,
  { timeout: 300_000 },
  () => {
    let broker: SecureBroker
    let client: Client
    let admin: Admin
    let browser: Browser
    let ui: ConsolePage

    beforeAll(async () => {
      expect(hasChromium, `${chromiumPath} is missing: apt-get install chromium`).toBe(true)
      broker = await SecureBroker.start()
      client = await broker.connect()
      admin = client.admin()
      await admin.createTopic('flights', { partitions: 4 })
      await produceFlights(client, 'flights', 2000)
      await admin.resetOffsets('report', { topics: ['flights'], to: 'beginning' })
      browser = await openBrowser()
      ui = new ConsolePage(browser.page)
    })

    afterAll(async () => {
      await browser.close()
      await broker.close()
    })

    const open = (view: string, token = broker.adminToken): Promise<void> =>
      ui.open(broker.url, view, token)
    const rows = (table: string) => expect.poll(() => ui.rows(table))
    const like = (pattern: RegExp): unknown => expect.stringMatching(pattern)

    it('creates a topic, produces to it, deletes records, adds partitions and deletes it', async () => {
      const { page } = browser
      await open('topics')
      await ui.act(
        'New topic…',
        { topic: 'short', partitions: '2', retention: '1d' },
        'Created short.',
      )
      await page.getByRole('link', { name: 'short' }).click()
      const record = { key: 'k', partition: '1', value: '<b>v</b>', headers: 'a=1,2\nb=x=y' }
      await ui.act('Produce a record…', record, 'Written to partition 1 at offset 0.')
      await ui.submit({ tombstone: true, headers: '' })
      await page.getByText('Written to partition 1 at offset 1.').waitFor()
      await ui.submit({ partition: '2' })
      await ui.dialog.getByRole('alert').getByText('UNKNOWN_PARTITION').waitFor()
      await ui.button('Close').click()
      const written: unknown[] = []
      for await (const { key, value, headers } of client.read('short', {
        from: 'beginning',
        until: 'end',
      }))
        written.push([
          key,
          value,
          headers.map(([name, bytes]) => `${name}:${Buffer.from(bytes ?? []).toString()}`),
        ])
      expect(written).toEqual([
        ['k', '<b>v</b>', ['a:1,2', 'b:x=y']],
        ['k', null, []],
      ])
      await page.getByRole('link', { name: 'Partitions' }).click()
      await ui.button('Delete records of partition 1').click()
      expect(await ui.button('Delete').isDisabled()).toBe(true)
      await ui.submit({ before: '1', typed: 'short' })
      await page.getByText('Partition 1 now starts at offset 1.').waitFor()
      await ui.act('Add partitions…', { total: '3' }, 'short now has 3 partitions.')
      await rows('Partitions').toEqual([
        like(/^0\|0\|0\|0\|/),
        like(/^1\|1\|2\|1\|/),
        like(/^2\|0/),
      ])
      await page.getByRole('link', { name: 'Settings' }).click()
      await rows('Settings').toContainEqual(like(/^retention.ms\|86400000 \(24 h\)\|topic/))
      await ui.button('Delete topic…').click()
      await ui.submit({ typed: 'short' })
      await rows('Topics').toEqual([like(/^flights\|topic\|4\|2,000\|/)])
    })

    it('shows defaults and settings without effect, and edits and resets them', async () => {
      const kafka = new Kafka({
        brokers: [new URL(broker.url).host],
        sasl: { mechanism: 'plain', username: 'admin', password: broker.adminToken },
        logLevel: logLevel.NOTHING,
      }).admin()
      await kafka.connect()
      onTestFinished(() => kafka.disconnect())
      const configEntries = [{ name: 'min.insync.replicas', value: '2' }]
      await kafka.createTopics({ topics: [{ topic: 'moved', configEntries }] })
      await open('topics/moved/settings')
      await rows('Settings').toContainEqual(like(/^retention.ms\|604800000 \(7 d\)\|default/))
      await rows('Settings').toContainEqual(like(/^min.insync.replicas no effect .*\|2\|topic/))
      await ui.act('Edit retention.ms', { value: 'forever', typed: 'moved' }, 'INVALID_CONFIG')
      await ui.submit({ value: '1h' })
      await rows('Settings').toContainEqual(like(/^retention.ms\|3600000 \(60 min\)\|topic/))
      await ui.act('Reset retention.ms', { typed: 'moved' }, 'Reset retention.ms.')
      await ui.act('Reset min.insync.replicas', {}, 'Reset min.insync.replicas.')
      expect((await admin.describeTopic('moved')).config).toEqual({})
    })

    it("links a topic's groups whatever their names, and shows their members", async () => {
      const { page } = browser
      const name = 'équipe/a b%2F?#<i>東京</i>'
      const consumer = client.consumer({
        groupId: name,
        topics: 'flights',
        groupInstanceId: 'pod-1',
      })
      const running = consumer.run(() => {})
      onTestFinished(async () => {
        await consumer.close()
        await running
      })
      await admin.resetOffsets('unrelated', { topics: ['moved'], to: 'end' })
      await open('topics/flights/groups')
      await rows('Groups').toEqual(['report|consumer|empty|0|2,000', `${name}|consumer|stable|1|0`])
      await page.getByRole('link', { name }).click()
      await rows('Members').toEqual([like(/\|127\.0\.0\.1\|pod-1\|.*\|flights\|flights 0–3$/)])
      const [member] = (await admin.describeGroup(name)).members
      const short = `${member?.memberId.slice(0, 8)}…`
      await expect
        .poll(() => page.getByTitle(member?.memberId ?? '').allInnerTexts())
        .toEqual(Array(5).fill(short))
      await page.reload()
      await page.getByRole('heading', { name: `Group ${name}` }).waitFor()
      await ui.go('groups/%E0%A4%A')
      await page.getByRole('alert').getByText('UNKNOWN_GROUP').waitFor()
      await ui.go('constructor/%')
      await page.getByRole('heading', { name: 'Overview' }).waitFor()
    })

    it('creates ACLs, shows those that match a topic, and deletes exactly one', async () => {
      await open('security')
      const ann = { principal: 'User:ann', name: 'fl', pattern: 'prefixed' }
      await ui.act('New ACL…', ann, 'Select at least one operation.')
      await ui.submit({ read: true, describeConfigs: true })
      await browser.page.getByText('Created 2 ACLs.').waitFor()
      await ui.act('New ACL…', { ...ann, read: true, host: '10.0.0.1' }, 'Created 1 ACL.')
      const transactional = {
        principal: 'User:bob',
        resource: 'transactionalId',
        name: 'tx',
        write: true,
      }
      await ui.button('New ACL…').click()
      await ui.submit(transactional)
      await rows('ACLs').toContain('User:bob|allow|write|transactionalId|tx|literal|*|Delete…')
      await ui.go('topics/flights/acls')
      await rows('ACLs').toHaveLength(3)
      const button = 'Delete allow User:ann read on topic with the prefix fl'
      await ui.act(button, { typed: 'User:ann' }, 'Deleted 1 ACL.')
      await browser.page.getByLabel('Filter ACLs').fill('ann READ')
      await rows('ACLs').toEqual(['User:ann|allow|read|topic|fl|prefixed|10.0.0.1|Delete…'])
    })

    it('shows the secret of a new API key once, and revokes the key', async () => {
      const { page } = browser
      await open('security/keys')
      await ui.act(
        'New API key…',
        { principal: 'User:svc', description: '<b>ci</b>', ttl: '1d' },
        'Copy the key now.',
      )
      const secret = await page.getByLabel('Secret key').inputValue()
      const { caller } = await (await broker.connect(secret)).admin().health()
      expect(caller).toEqual({ principal: 'User:svc', clusterOperations: [] })
      await ui.button('Close').click()
      await rows('API keys').toEqual([like(/^User:svc\|\w{16}\|<b>ci<\/b>\|.* UTC\|.* UTC\|/)])
      expect(await page.content()).not.toContain(secret)
      await ui.act(/^Revoke \w{16}$/, { typed: 'User:svc' }, 'No API keys.')
      await expect(broker.connect(secret)).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' })
    })

    it('lists and deletes SCRAM users', async () => {
      const key = Buffer.alloc(32)
      await broker.running?.broker.propose({
        type: 'setScramCredential',
        principal: 'User:ann',
        mechanism: 'SCRAM-SHA-256',
        verifier: { iterations: 4096, salt: key, storedKey: key, serverKey: key },
      })
      await open('security/users')
      await rows('SCRAM users').toEqual([like(/^User:ann\|SCRAM-SHA-256\|4,096\|/)])
      await ui.act('Delete User:ann SCRAM-SHA-256', { typed: 'User:ann' }, 'No SCRAM users.')
    })

    it('sets, edits and removes the quotas of users and client ids', async () => {
      await open('security/quotas')
      const limits = { principal: 'User:ann', producerByteRate: '1MiB', topics: '5' }
      await ui.act('New user quota…', limits, 'Produce bytes/s: 1.0 MiB, Topics: 5')
      await ui.act('New user quota…', limits, 'User:ann already has a quota.')
      await ui.button('Cancel').click()
      await ui.act('Edit quota of User:ann', { topics: '', connections: '2' }, 'Connections: 2')
      await ui.act(
        'New client quota…',
        { client: '<default>', consumerByteRate: '2048' },
        '2.0 KiB',
      )
      expect([await admin.listQuotas(), await admin.listClientQuotas()]).toEqual([
        [{ principal: 'User:ann', quota: { producerByteRate: 1 << 20, connections: 2 } }],
        [{ entity: { clientId: null }, quota: { consumerByteRate: 2048 } }],
      ])
      await ui.act('Remove quota of <default>', { typed: '<default>' }, 'Removed the quota')
      await rows('Quotas').toEqual([like(/^User:ann/)])
    })

    it('is accessible and fits the screen, on a light desktop and a dark phone', async () => {
      const { page } = browser
      await open('overview')
      const check = async (what: string): Promise<void> => {
        expect(await seriousViolations(page), what).toEqual([])
        const overflow =
          '[...document.querySelectorAll("html, dialog")].some(e => e.scrollWidth > e.clientWidth)'
        expect(await page.evaluate(overflow), what).toBe(false)
      }
      for (const [width, colorScheme] of [
        [390, 'dark'],
        [1280, 'light'],
      ] as const) {
        await page.setViewportSize({ width, height: 800 })
        await page.emulateMedia({ colorScheme })
        for (const view of [...topicTabs, 'brokers', 'security/keys', 'security/quotas']) {
          await ui.go(view)
          await check(view)
        }
        await ui.go('topics/flights/acls')
        for (const button of ['New ACL…', 'Produce a record…']) {
          await ui.button(button).click()
          await check(button)
          await page.keyboard.press('Escape')
        }
      }
    })

    it('pages and sorts 10,000 partitions, and keeps input, selection and focus while they change', async () => {
      const { page } = browser
      await admin.createTopic('wide', { partitions: 10_000 })
      onTestFinished(async () => void (await admin.deleteTopic('wide')))
      const producer = client.producer()
      await producer.send('wide', { value: 'x' }, { partition: 9876 })
      await open('topics/wide/partitions')
      await ui.button('Next').click()
      await page.getByText('51–100 of 10,000').waitFor()
      await ui.button('Records').click()
      const first = (): Promise<string | undefined> => ui.rows('Partitions').then(all => all[0])
      await expect.poll(first).toMatch(/^9876\|0\|1\|1\|/)
      await ui.button('Delete records of partition 9876').focus()
      await page.evaluate('getSelection().selectAllChildren(document.querySelector("tbody td"))')
      // Another row moves above the focused one.
      for (const value of ['a', 'b']) await producer.send('wide', { value }, { partition: 5 })
      await expect.poll(first).toMatch(/^5\|0\|2\|2\|/)
      expect(
        await page.evaluate('[document.activeElement.ariaLabel, String(getSelection())]'),
      ).toEqual(['Delete records of partition 9876', '9876'])
      await page.getByLabel('Filter Partitions').fill('987')
      await producer.send('wide', { value: 'x' }, { partition: 987 })
      await rows('Partitions').toEqual([like(/^987\|0\|1\|1\|/)])
      // The row's button acts on the current offsets.
      await ui.button('Delete records of partition 987').click()
      expect(await page.getByLabel('Before offset').inputValue()).toBe('1')
    })

    it('shows a user with few permissions what is allowed, without requests that are denied', async () => {
      const { page } = browser
      const principal = 'User:reader'
      const { token } = await admin.createToken({ principal })
      const read: NewAclBinding = {
        principal,
        resource: 'topic',
        name: 'flights',
        operation: 'read',
      }
      await admin.createAcls([read])
      await open('topics', token)
      await rows('Topics').toEqual([like(/^flights/)])
      for (const view of [
        'overview',
        'brokers',
        'log',
        'connections',
        'topics/flights/acls',
        ...securityTabs,
      ]) {
        await ui.go(view)
        await page
          .getByText(/User:reader needs the describe\w* permission on the cluster/)
          .waitFor()
      }
      await ui.go('topics/flights/groups')
      await page.getByText('You see only groups that you may describe.').waitFor()
      expect(broker.logged.filter(line => /^denied.*User:reader/.test(line))).toEqual([])
      await ui.act('Produce a record…', {}, 'User:reader may not write topic flights')
      await expect(
        (await broker.connect(token)).admin().listGroups({ topic: 'moved' }),
      ).rejects.toMatchObject({ code: 'AUTHORIZATION_FAILED' })
    })

    it('says that ACLs are not enforced without authentication, and disables changes if read-only', async () => {
      const { page } = browser
      const { start } = await storageBrokers()
      await send(await start(), 'a')
      const { url } = await start({ readOnly: true })
      onTestFinished(async () => void (await page.goto('about:blank')))
      await ui.open(url, 'security')
      await page.getByText('Authentication is off').waitFor()
      await page.locator('header').getByText('read-only', { exact: true }).waitFor()
      for (const view of ['security/keys', 'topics/t/partitions', 'topics/t/settings']) {
        await ui.go(view)
        const buttons = page.locator('main button', { hasText: '…' })
        expect(await buttons.count(), view).toBeGreaterThan(0)
        expect(await buttons.and(page.locator(':enabled')).count(), view).toBe(0)
      }
    })

    it("shows each broker's load and directories, and a broker that is down", async () => {
      const nodes = await ThreeNodes.prepare()
      await nodes.startAll()
      const loader = await nodes.connect('n2')
      const producer = loader.producer()
      const timer = setInterval(() => producer.enqueue('t', { value: 'x' }), 20)
      onTestFinished(async () => {
        clearInterval(timer)
        await Promise.all([browser.page.goto('about:blank'), loader.close()])
        await nodes.close()
      })
      await ui.open(nodes.running.get('n1')?.url ?? '', 'brokers')
      const up = String.raw`\|up\|ws://[\d.:]+/?\|broker, log server\|[\d.]+\|\d+\|`
      const live = [like(new RegExp(`^n1${up}0\\|`)), like(new RegExp(`^n2${up}[1-9]`))]
      await rows('Brokers').toEqual([...live, like(new RegExp(`^n3${up}0\\|`))])
      await rows('Log directories').toHaveLength(3)
      const { partition, offset } = await producer.send('t', { value: 'through n2' })
      await ui.go('topics/t?q=through')
      await rows('Records').toEqual([
        like(new RegExp(`\\|${partition}\\|${offset}\\|.*through n2$`)),
      ])
      await ui.go('brokers')
      await nodes.stop('n3')
      await rows('Brokers').toEqual([...live, like(/^n3\|down(\|–)+$/)])
    })

    it('sends a form once on a slow link, and reports the outcome after its dialog was closed', async () => {
      const { page } = browser
      const own = await startBroker({ loglet: 'memory', port: 0 })
      onTestFinished(async () => {
        await page.goto('about:blank')
        await own.close()
      })
      let held: (() => void)[] | undefined
      await page.routeWebSocket(new RegExp(`:${own.port}`), socket => {
        const server = socket.connectToServer()
        socket.onMessage(message => {
          if (message.includes('createTopic')) held ??= []
          if (held === undefined) server.send(message)
          else held.push(() => server.send(message))
        })
      })
      await ui.open(own.url, 'topics')
      await page.getByText('No topics yet.').waitFor()
      await ui.act('New topic…', { topic: 'once' }, 'Waiting for the broker…')
      await expect.poll(() => held).toBeDefined()
      await ui.submit({ topic: 'twice' })
      await ui.button('Cancel').click()
      await page.getByText('cannot be withdrawn').waitFor()
      for (const release of held ?? []) release()
      held = undefined
      await page.getByText('Created once.').waitFor()
      await rows('Topics').toEqual([like(/^once/)])
    })

    it('logs no unexpected errors', () => {
      expect(
        browser.errors.filter(error => !/WebSocket|status of|connect-src/.test(error)),
      ).toEqual([])
    })
  },
)
