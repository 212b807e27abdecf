package otellockmgr

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"lockmgr"
)

func TestHistogramsHaveGroupsAndNoNames(t *testing.T) {
	prefix := func(name string) string {
		if strings.HasPrefix(name, "otel/") {
			return "otel"
		}
		return "other"
	}
	for label, group := range map[string]func(string) string{"all": nil, "otel": prefix} {
		reader := metric.NewManualReader()
		meter := metric.NewMeterProvider(metric.WithReader(reader)).Meter("lockmgr")
		observer := lockmgr.Observer(Observer(meter, group))
		client, err := lockmgr.NewClient(os.Getenv("LOCKMGR_ENDPOINTS"), lockmgr.Config{}, observer)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Acquire(t.Context(), "otel/"+label); err != nil {
			t.Fatal(err)
		}
		if err := client.Close(); err != nil {
			t.Fatal(err)
		}
		var collected metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &collected); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, m := range collected.ScopeMetrics[0].Metrics {
			for _, p := range m.Data.(metricdata.Histogram[float64]).DataPoints {
				labels := p.Attributes.Encoded(attribute.DefaultEncoder())
				got = append(got, fmt.Sprintln(m.Name, m.Unit, labels, p.Count, p.Bounds[0], slices.Max(p.Bounds)))
			}
		}
		want := []string{
			"lockmgr.client.wait.duration s group=" + label + ",outcome=granted 1 0.001 3600\n",
			"lockmgr.client.hold.duration s ending=closed,group=" + label + " 1 0.001 3600\n",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEachHistogramGetsTheDurationOfItsOwnEventInSeconds(t *testing.T) {
	reader := metric.NewManualReader()
	observe := Observer(metric.NewMeterProvider(metric.WithReader(reader)).Meter("lockmgr"), nil)
	names := []string{"a"}
	observe(lockmgr.Observation{Names: names, Duration: 250 * time.Millisecond, Outcome: lockmgr.OutcomeGranted})
	observe(lockmgr.Observation{Names: names, Duration: 2 * time.Second, Ending: lockmgr.EndingReleased})
	var collected metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &collected); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range collected.ScopeMetrics[0].Metrics {
		for _, p := range m.Data.(metricdata.Histogram[float64]).DataPoints {
			got = append(got, fmt.Sprintf("%s %g %s", m.Name, p.Sum, m.Unit))
		}
	}
	want := []string{"lockmgr.client.wait.duration 0.25 s", "lockmgr.client.hold.duration 2 s"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
