// Reads the trace context of a call from its context.Context.
//
// Released programs must compile unchanged, and keep their traces. An import of OpenTelemetry breaks the build of a
// program whose go.sum does not list that module, and a package that programs import for tracing ends the traces of
// those that do not. So this file finds OpenTelemetry's private key for the span, and calls the span by reflection.
// trace_test.go fails if one of these names changes.

package lockmgr

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"sync/atomic"
)

const (
	tracePackage = "go.opentelemetry.io/otel/trace"
	// Ends the search if the parents of a context form a cycle.
	ancestorsMax = 1000
)

// spanKey is empty until a context has had a span. From then on, it also works with contexts that hide their parents.
var spanKey atomic.Value

// traceparent returns the W3C traceparent of the span in ctx, or nil if there is no valid one.
func traceparent(ctx context.Context) *string {
	key := spanKey.Load()
	if key == nil {
		if key = findSpanKey(reflect.ValueOf(ctx), new(ancestorsMax)); key == nil {
			return nil
		}
		spanKey.Store(key)
	}
	span := reflect.ValueOf(ctx.Value(key))
	if !span.IsValid() {
		return nil
	}
	// The ids have types of OpenTelemetry, and their JSON is the text that W3C specifies.
	var ids struct{ TraceID, SpanID, TraceFlags string }
	encoded, err := json.Marshal(span.MethodByName("SpanContext").Call(nil)[0].Interface())
	if err != nil || json.Unmarshal(encoded, &ids) != nil ||
		strings.Trim(ids.TraceID, "0") == "" || strings.Trim(ids.SpanID, "0") == "" {
		return nil
	}
	return new("00-" + ids.TraceID + "-" + ids.SpanID + "-" + ids.TraceFlags)
}

// findSpanKey searches a context and its parents, which are its fields that are contexts themselves.
func findSpanKey(ctx reflect.Value, remaining *int) any {
	for ctx.Kind() == reflect.Interface || ctx.Kind() == reflect.Pointer {
		ctx = ctx.Elem()
	}
	if *remaining--; ctx.Kind() != reflect.Struct || *remaining < 0 {
		return nil
	}
	isOfContextPackage := ctx.Type().PkgPath() == "context"
	for field, value := range ctx.Fields() {
		if isOfContextPackage && field.Name == "key" { // Of context.WithValue.
			if key := value.Elem(); key.CanInt() && key.Type().PkgPath() == tracePackage &&
				key.Type().Name() == "traceContextKeyType" {
				return reflect.ValueOf(key.Int()).Convert(key.Type()).Interface()
			}
		} else if field.Type == reflect.TypeFor[context.Context]() || field.Anonymous && value.Kind() == reflect.Struct {
			if key := findSpanKey(value, remaining); key != nil {
				return key
			}
		}
	}
	return nil
}
