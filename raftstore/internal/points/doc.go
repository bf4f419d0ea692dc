// Package points answers the calls about existing recovery points. PointService lists, names, pins
// and deletes them and sets retention rules, ReadService reads their content, and LockService sets
// retention locks and quotas.
package points
