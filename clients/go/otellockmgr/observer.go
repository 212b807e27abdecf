// Package otellockmgr records the waits and holds of a lockmgr client as metrics of OpenTelemetry. It is a module of
// its own, so that other programs gain no dependency.
package otellockmgr

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"lockmgr"
)

var bucketSeconds = []float64{
	0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600,
}

// Observer returns a function for [lockmgr.Observer]. It records lockmgr.client.wait.duration by group and outcome,
// and lockmgr.client.hold.duration by group and ending.
//
// group returns that label for the name of a lock, or for the first of several. It must return a fixed set of
// values. With nil, the label is "all".
func Observer(meter metric.Meter, group func(name string) string) func(lockmgr.Observation) {
	waits := histogram(meter, "lockmgr.client.wait.duration", "The time from a request for a lock to its outcome.")
	holds := histogram(meter, "lockmgr.client.hold.duration", "The time from the grant of a lock to its release or loss.")
	return func(event lockmgr.Observation) {
		label := attribute.String("group", "all")
		if group != nil {
			label = attribute.String("group", group(event.Names[0]))
		}
		target, end := waits, attribute.String("outcome", string(event.Outcome))
		if event.Ending != "" {
			target, end = holds, attribute.String("ending", string(event.Ending))
		}
		target.Record(context.Background(), event.Duration.Seconds(), metric.WithAttributes(label, end))
	}
}

func histogram(meter metric.Meter, name, description string) metric.Float64Histogram {
	created, err := meter.Float64Histogram(name,
		metric.WithDescription(description), metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(bucketSeconds...))
	if err != nil {
		otel.Handle(err)
	}
	return created
}
