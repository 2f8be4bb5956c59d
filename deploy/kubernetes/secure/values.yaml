# The values with which ../generate.sh renders objects.yaml from the chart.
security: {enabled: true}
