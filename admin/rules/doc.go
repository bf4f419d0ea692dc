// Package rules is the table of the alert rules. The configuration, the alerts, the banners and the
// links to runbooks all follow from it.
package rules
