// Package keystest makes key rings for tests of what encrypts with them, and looks for what should
// be encrypted.
package keystest
