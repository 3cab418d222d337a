{{- range $name, $values := .Values.archivers }}
  {{- $command := list "pervade-archiver" "run" }}
  {{- $env := dict "PERVADE_RPC" "rpc-url" }}
  {{- with $values.s3 }}
    {{- $command = concat $command (list "--archive" .) }}
    {{- $env = merge $env (dict "AWS_ACCESS_KEY_ID" "access-key-id" "AWS_SECRET_ACCESS_KEY" "secret-access-key") }}
  {{- else }}
    {{- if not (or $values.size $values.existingClaim) }}
      {{- fail (printf "archivers.%s needs `s3`, or the `size` or `existingClaim` of its volume" $name) }}
    {{- end }}
  {{- end }}
  {{- include "pervade.workload" (dict "root" $ "name" (print "archiver-" $name) "values" $values "command" $command "secretEnv" $env) }}
{{- end }}
