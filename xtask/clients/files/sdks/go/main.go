// The round trip of official_sdks.py with AWS's SDK for Go. BUCKET FOLDER
package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/s3/manager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func require(holds bool, what string) {
	if !holds {
		log.Panicf("%s is wrong", what)
	}
}

func main() {
	ctx, bucket, folder := context.Background(), &os.Args[1], os.Args[2]
	client := s3.NewFromConfig(must(config.LoadDefaultConfig(ctx)))
	download := func(key string, part *string) []byte {
		get := &s3.GetObjectInput{Bucket: bucket, Key: &key, Range: part}
		return must(io.ReadAll(must(client.GetObject(ctx, get)).Body))
	}
	var keys, listed []string
	for _, file := range must(os.ReadDir(folder)) {
		key, copied := "up/"+file.Name(), "copy/"+file.Name()
		keys = append(keys, key)
		content := must(os.ReadFile(filepath.Join(folder, file.Name())))
		put := &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: bytes.NewReader(content)}
		must(manager.NewUploader(client).Upload(ctx, put))
		source := url.PathEscape(*bucket + "/" + key)
		must(client.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: &copied, CopySource: &source}))
		require(bytes.Equal(download(copied, nil), content), copied)
	}
	list := &s3.ListObjectsV2Input{Bucket: bucket, Prefix: aws.String("up/")}
	for _, object := range must(client.ListObjectsV2(ctx, list)).Contents {
		listed = append(listed, *object.Key)
	}
	require(slices.Equal(listed, keys), "the listing")
	small := must(os.ReadFile(filepath.Join(folder, "small")))
	require(bytes.Equal(download("up/small", aws.String("bytes=1-3")), small[1:4]), "a range")

	signer, key := s3.NewPresignClient(client), aws.String("presigned")
	put := must(signer.PresignPutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key}))
	request := must(http.NewRequest(put.Method, put.URL, bytes.NewReader(small)))
	require(must(http.DefaultClient.Do(request)).StatusCode == http.StatusOK, "the presigned upload")
	get := must(signer.PresignGetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key}))
	request = must(http.NewRequest(get.Method, get.URL, nil))
	request.Header = get.SignedHeader
	got := must(io.ReadAll(must(http.DefaultClient.Do(request)).Body))
	require(bytes.Equal(got, small), "the presigned download")
}
