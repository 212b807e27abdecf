// Fencing for S3: a JSON document contains the token of its last write, and is only replaced if it has not changed
// since it was read. The document has the same form as for fencedS3Update of the TypeScript SDK.

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"lockmgr"
)

const (
	s3PreviousMax = 100 // How many earlier writes a document lists.
	s3AttemptsMax = 20
)

type s3Document struct {
	client      *s3.Client
	bucket, key string
}

// The zero s3Version stands for the missing document before the first write.
type s3Version struct {
	Token string `json:"token"`
	// Unique for each write. Otherwise two writes of one value could have the same ETag.
	Write string `json:"write"`
	// The writes before this one, newest first. A writer whose response was lost looks for its own here.
	Previous []string        `json:"previous"`
	Value    json.RawMessage `json:"value"`

	token *big.Int
	etag  *string
}

func (v s3Version) history() []string { return append([]string{v.Write}, v.Previous...) }

// fencedS3Update replaces the value of the document with the result of change, at most once, and returns that result.
// change gets the zero value if the document does not exist. It runs again if another write came first, so it must not
// have side effects. Fields of the stored value that Value lacks are lost.
//
// After [lockmgr.ErrStaleToken], nothing was written. [lockmgr.ErrUnknownOutcome] and an error of the driver, such as a
// timeout, leave that open.
//
// Never delete the document: every token is accepted after that. The caller needs the permission s3:ListBucket, because
// S3 otherwise responds with 403 instead of 404 while the document does not exist.
func fencedS3Update[Value any](
	ctx context.Context, d s3Document, token uint64, change func(Value) (Value, error),
) (Value, error) {
	var none Value
	if token == 0 {
		return none, fmt.Errorf("%w: the fencing token is 0 (minimum 1)", lockmgr.ErrInvalid)
	}
	version, err := d.read(ctx)
	if err != nil {
		return none, err
	}
	// The attempts to replace version. A rejected one may have been applied, because the driver repeats requests.
	open := map[string]Value{}
	for range s3AttemptsMax {
		if version.token != nil && version.token.Cmp(new(big.Int).SetUint64(token)) > 0 {
			return none, fmt.Errorf("%w: %s has already accepted token %s", lockmgr.ErrStaleToken, d, version.Token)
		}
		value, encoded, err := changedJSON(version.Value, change)
		if err != nil && len(open) > 0 {
			return none, d.unknownOutcome(err)
		} else if err != nil {
			return none, err
		}
		base, previous := version.Write, version.history()
		next := s3Version{Token: strconv.FormatUint(token, 10), Write: rand.Text(), Value: encoded}
		next.Previous = previous[:min(len(previous), s3PreviousMax)]
		condition := s3.PutObjectInput{IfMatch: version.etag}
		if version.etag == nil {
			condition.IfNoneMatch = new("*")
		}
		putErr := d.put(ctx, next, condition)
		if putErr == nil {
			return value, nil
		}
		open[next.Write] = value
		if version, err = d.read(ctx); err != nil {
			return none, d.unknownOutcome(errors.Join(putErr, err))
		}
		history := version.history()
		for write, value := range open {
			if slices.Contains(history, write) {
				return value, nil
			}
		}
		switch {
		case !hasS3Status(putErr, s3Conflicts...):
			return none, putErr
		case version.Write == base: // An attempt may still be on its way.
		case slices.Contains(history, base): // Another write has followed the base, so no open attempt can.
			clear(open)
		default:
			return none, d.unknownOutcome(errors.New("it no longer lists the writes of that time"))
		}
	}
	if len(open) > 0 {
		return none, d.unknownOutcome(fmt.Errorf("a write was in progress in %d attempts", s3AttemptsMax))
	}
	return none, fmt.Errorf("cannot write %s: other writers were faster in %d attempts", d, s3AttemptsMax)
}

func changedJSON[Value any](stored []byte, change func(Value) (Value, error)) (value Value, encoded []byte, err error) {
	if stored != nil {
		if err = json.Unmarshal(stored, &value); err != nil {
			return value, nil, err
		}
	}
	if value, err = change(value); err != nil {
		return value, nil, err
	}
	encoded, err = json.Marshal(value)
	return value, encoded, err
}

// checkConditions fails if the store ignores the conditions of a PUT, and so would accept stale writes without any
// error. Call it once when a program starts. It leaves the object KEY.probe in the bucket.
func (d s3Document) checkConditions(ctx context.Context) error {
	d.key += ".probe"
	put := func(condition s3.PutObjectInput) error {
		return d.put(ctx, s3Version{Token: "0", Write: rand.Text()}, condition)
	}
	if err := put(s3.PutObjectInput{}); err != nil {
		return err
	}
	for name, condition := range map[string]s3.PutObjectInput{
		"If-None-Match": {IfNoneMatch: new("*")},
		"If-Match":      {IfMatch: new(`"00000000000000000000000000000000"`)},
	} {
		if err := put(condition); err == nil {
			return fmt.Errorf("this store ignores %s on PUT, so it cannot reject stale writes", name)
		} else if !hasS3Status(err, s3Conflicts...) {
			return err
		}
	}
	return nil
}

func (d s3Document) String() string { return d.bucket + "/" + d.key }

func (d s3Document) unknownOutcome(cause error) error {
	return fmt.Errorf("%w: cannot tell whether %s was changed: %w", lockmgr.ErrUnknownOutcome, d, cause)
}

func (d s3Document) put(ctx context.Context, version s3Version, input s3.PutObjectInput) error {
	body, err := json.Marshal(version)
	if err != nil {
		return err
	}
	input.Bucket, input.Key, input.Body = &d.bucket, &d.key, bytes.NewReader(body)
	input.ContentType, input.Metadata = new("application/json"), map[string]string{"fencing-token": version.Token}
	_, err = d.client.PutObject(ctx, &input)
	return err
}

func (d s3Document) read(ctx context.Context) (s3Version, error) {
	object, err := d.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &d.bucket, Key: &d.key})
	if hasS3Status(err, 404) {
		return s3Version{}, nil
	} else if err != nil {
		return s3Version{}, err
	}
	defer object.Body.Close()
	body, err := io.ReadAll(object.Body)
	if err != nil {
		return s3Version{}, err
	}
	version := s3Version{etag: object.ETag}
	if json.Unmarshal(body, &version) == nil {
		version.token, _ = new(big.Int).SetString(version.Token, 10)
	}
	if version.token == nil || version.token.Sign() < 0 || version.Write == "" || version.etag == nil {
		return s3Version{}, fmt.Errorf("%s has no fencing token: it was not written with fencedS3Update", d)
	}
	return version, nil
}

// 412: the object has changed. 409: another write is in progress. 404: the object that was read has been deleted.
var s3Conflicts = []int{404, 409, 412}

// hasS3Status is false for a missing bucket, which is no missing document.
func hasS3Status(err error, statuses ...int) bool {
	var response interface{ HTTPStatusCode() int }
	var api smithy.APIError
	return errors.As(err, &response) && slices.Contains(statuses, response.HTTPStatusCode()) &&
		!(errors.As(err, &api) && api.ErrorCode() == "NoSuchBucket")
}
