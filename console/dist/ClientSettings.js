import{n as e}from"./rolldown-runtime.js";import{a as t,c as n,r}from"./mantine.js";import{i,t as a}from"./react.js";import{$ as o,Z as s,c,d as l,et as u,u as d}from"./unsaved.js";var f=e(i(),1),p={title:`Connect`,why:`An S3 client needs the endpoint, an access key and path-style addressing.`,keys:`Replace ACCESS_KEY and SECRET_KEY with your access key. To give an application its own key, select “Create access key” in a bucket’s menu. The console then fills in these settings.`,endpoint:`S3 endpoint`,copyEndpoint:`Copy endpoint`,region:`Region`,copyRegion:`Copy region`,portUnknown:`The console cannot find the S3 port, probably because a container maps it to another number. Replace S3_PORT with that number.`,clients:`Clients`,copy:e=>`Copy settings for ${e}`},m=a(),h=o?u.publicS3??`${location.protocol}//${location.hostname}:S3_PORT`:s,g=o&&!u.publicS3;function _(e,t,n,r,i){let[a,o]=[d,JSON.stringify],s=e=>i?a(`${e}${r}/${i}`):e+r,c=`Bucket=${o(r)}${i?`, Prefix=${o(i)}`:``}`;return{"AWS CLI":`export AWS_ACCESS_KEY_ID=${a(t)}
export AWS_SECRET_ACCESS_KEY=${a(n)}
export AWS_DEFAULT_REGION=${a(u.region)}
aws --endpoint-url ${a(e)} s3 ls${r?` ${s(`s3://`)}`:``}`,rclone:`rclone config create ostraka s3 provider=Other${r?` no_check_bucket=true`:``} \\
  endpoint=${a(e)} region=${a(u.region)} \\
  access_key_id=${a(t)} \\
  secret_access_key=${a(n)}
rclone ${r?`lsf ${s(`ostraka:`)}`:`lsd ostraka:`}`,boto3:`import boto3

s3 = boto3.client(
    "s3",
    endpoint_url=${o(e)},
    region_name=${o(u.region)},
    aws_access_key_id=${o(t)},
    aws_secret_access_key=${o(n)},
)
print(${r?`s3.list_objects_v2(${c}).get("Contents", [])`:`s3.list_buckets()["Buckets"]`})`}}function v({id:e=`ACCESS_KEY`,secret:i=`SECRET_KEY`,bucket:a,prefix:o}){let[s,d]=f.useState(h),v=Object.entries(_(s.trim(),e,i,a,o));return m.jsxs(n,{gap:`sm`,children:[m.jsxs(`div`,{className:`o-endpoint`,children:[m.jsx(r,{label:p.endpoint,description:g&&p.portUnknown,value:s,onChange:e=>d(e.currentTarget.value),rightSection:m.jsx(l,{text:s,label:p.copyEndpoint}),classNames:{input:`o-mono`},readOnly:!g,spellCheck:!1}),m.jsx(r,{label:p.region,value:u.region,rightSection:m.jsx(l,{text:u.region,label:p.copyRegion}),classNames:{input:`o-mono`},readOnly:!0})]}),m.jsxs(t,{defaultValue:`0`,keepMounted:!1,children:[m.jsx(t.List,{"aria-label":p.clients,children:v.map(([e],n)=>m.jsx(t.Tab,{value:String(n),children:e},e))}),v.map(([e,n],r)=>m.jsx(t.Panel,{value:String(r),pt:6,children:m.jsx(c,{text:n,label:p.copy(e)})},e))]})]})}export{p as n,v as t};