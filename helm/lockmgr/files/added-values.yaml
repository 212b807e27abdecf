# The defaults of the values that the last release of this chart lacks, as in values.yaml. `helm upgrade --reuse-values`
# ignores the new values.yaml, so the templates take missing values from here. Add every new value.
{}
