import { shortCases, testRoundTrips } from './round-trip-property.ts'

testRoundTrips(shortCases)
