// Package freeze freezes file systems for a limited time. The freeze of Run ends whichever process fails:
//
//   - A separate freezer process freezes, and thaws when its time is up or its pipe from the agent closes.
//   - The freezer records each file system before it freezes it. If the freezer dies or hangs, the agent thaws what is recorded.
//   - If both die, the service manager calls Thaw.
//
// The kernel's freeze call itself cannot be interrupted, and first writes all dirty pages. The
// freezer therefore syncs beforehand, and declines while much dirty data remains.
//
// The freeze of a cutover must outlast every process, so Hold has neither a freezer nor a limit.
package freeze
