// Package forecast predicts when a file system will be full, and describes its space in the same
// words for the status, the alerts, the web pages and weir doctor.
package forecast
