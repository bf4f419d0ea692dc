// Package judge decides where a machine is, and what endangers its recovery. Gateways and nodes
// gather Facts from their own sources, and pass them to the pure function Machine. The health, the
// list of machines, the readiness of plans, the alerts and the banners are views of its Verdict. A
// group of attached volumes is judged like a machine that needs no protector. The pure function
// Site combines the verdicts into the site's situation, which the first page, the status and the
// mails show.
package judge
