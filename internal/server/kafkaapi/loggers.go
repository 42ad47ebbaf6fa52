package kafkaapi

// Loggers exposes a broker's log levels as the BROKER_LOGGER resource (KIP-412). It must be safe for concurrent
// use.
type Loggers interface {
	// Levels returns the level of every logger by name, using Kafka's level names: FATAL, ERROR, WARN, INFO, DEBUG or
	// TRACE. The result includes RootLogger.
	Levels() map[string]string
	// Set changes a logger's level immediately, until the process exits. An empty level makes the logger follow the
	// root again. It fails if the name is not in Levels or the level is not one of Kafka's.
	Set(name, level string) error
}

// RootLogger is the logger that all others follow unless they have a level of
// their own.
const RootLogger = "root"
