// Package browser tests the pages with a real Chromium: playwright-core drives it, axe-core looks
// for what people with disabilities would stumble over.
//
// A Go test starts the daemons and then a scenario, a program for node in scenarios/, which says
// with lines of JSON on its output what it does (lib.mjs): each step becomes a subtest. What a
// scenario has to know, addresses and process ids, it gets as JSON in WEIR_SCENARIO. Screenshots of
// every step are left in build/browser.
//
// In a scenario that playAdvised starts, each command that a page offers with a Copy button is
// subject to the rules of [github.com/weirstor/weir/tests/guide.Advice].
//
// client/ has a TypeScript program that uses a client generated from the OpenAPI document.
//
// The tests need Node.js 26 or newer on the path, and Debian's chromium. tests/install.sh installs
// the packages of package-lock.json with `npm ci`. No browser is downloaded.
package browser
